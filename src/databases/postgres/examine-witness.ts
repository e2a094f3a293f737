import { toError } from '../../base/index.ts'
import type { Observation } from '../sql/index.ts'
import { error, ok } from '../sql/index.ts'
import type { Run } from './driver.ts'
import { sqlStateOf } from './errors.ts'
import type { PostgresWitness } from './witness.ts'

/** Whether the coordinators can compare and remove witness rows. Changes nothing. */
export async function examineWitness(run: Run, witness: PostgresWitness | undefined): Promise<readonly Observation[]> {
  // Off by default: the server itself proves how branches ended.
  if (witness === undefined) return []
  const { name } = witness
  const advice = `Let a user that may create it do so, and GRANT SELECT, DELETE ON ${name} to this user, INSERT to those of the applications.`
  try {
    if (await witness.isThere(run)) {
      await witness.tryDeletion(run)
      return [ok('witness', `Witness rows are on; their table ${name} is there.`)]
    }
    if (await witness.mayMake(run))
      return [
        ok('witness', `Witness rows are on; their table ${name} is not there yet, and is made when it is needed.`),
      ]
    return [error('witnessUnusable', `Witness rows are on, and this user may not make their table ${name}.`, advice)]
  } catch (refusal) {
    if (sqlStateOf(refusal) === undefined) throw refusal
    const why = `Witness rows are on, and this user can't use their table ${name} (${toError(refusal).message}): branches that a failover loses are not found, and old rows stay.`
    return [error('witnessUnusable', why, advice)]
  }
}
