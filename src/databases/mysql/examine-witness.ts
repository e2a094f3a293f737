import { toError } from '../../base/index.ts'
import type { Observation } from '../sql/index.ts'
import { error, ok, warning } from '../sql/index.ts'
import type { Run } from './driver.ts'
import { errnoOf } from './errors.ts'
import { WITHOUT_ROWS, type Witness } from './witness.ts'

const GRANTEE = `CONCAT('''', REPLACE(CURRENT_USER(), '@', '''@'''), '''')`
/**
 * Whether the user may create tables in its default database. Rights through a role are not visible here, so they count
 * as granted.
 */
const MAY_CREATE = `SELECT 1 FROM information_schema.user_privileges WHERE privilege_type = 'CREATE' AND grantee = ${GRANTEE}
  UNION SELECT 1 FROM information_schema.schema_privileges
    WHERE privilege_type = 'CREATE' AND grantee = ${GRANTEE} AND DATABASE() LIKE table_schema
  UNION SELECT 1 FROM DUAL WHERE COALESCE(CURRENT_ROLE(), 'NONE') <> 'NONE'`

const RIGHTS = 'SELECT, INSERT, UPDATE, DELETE and CREATE'

/** Whether it can be proven later how a branch ended, because XA itself does not record that. Changes nothing. */
export async function examineWitness(run: Run, witness: Witness | undefined): Promise<Observation> {
  if (witness === undefined)
    return warning(
      'witnessOff',
      `Witness rows are off (witness: false). ${WITHOUT_ROWS}`,
      'Leave witness out, here and in the applications: docs/reference/configuration.md.',
    )
  const { name } = witness.table
  try {
    if (await witness.table.isThere(run)) {
      await witness.table.tryAll(run)
      return ok('witness', `Witness rows are on; their table ${name} is there.`)
    }
    if (witness.isAskedFor || (await run(MAY_CREATE)).length > 0)
      return ok('witness', `Witness rows are on; their table ${name} is not there yet, and is made when it is needed.`)
    return warning(
      'witnessOff',
      `There is no table ${name} for witness rows, and this user may not make it. ${WITHOUT_ROWS}`,
      `Grant ${RIGHTS} on it to this user and to those of the applications.`,
    )
  } catch (refusal) {
    if (errnoOf(refusal) === undefined) throw refusal
    if (!witness.isAskedFor)
      return warning(
        'witnessOff',
        `This user can't use a table ${name} for witness rows (${toError(refusal).message}). ${WITHOUT_ROWS}`,
        `Grant ${RIGHTS} on it to this user and to those of the applications.`,
      )
    return error(
      'witnessUnusable',
      `Witness rows are on, and this user can't use their table ${name} (${toError(refusal).message}): the coordinators can't tell how branches ended, and old rows stay.`,
      `Grant ${RIGHTS} on it to this user.`,
    )
  }
}
