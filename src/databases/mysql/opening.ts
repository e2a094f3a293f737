import type { BeginOptions, BranchIdentity } from '../sql/index.ts'
import { ResourceMisconfiguredError } from '../sql/index.ts'
import type { MysqlPooledSession } from './driver.ts'
import { errnoOf } from './errors.ts'
import { asOneString, type KeyServer } from './keys.ts'
import { FLUSHES, UNFLUSHED } from './setup-check.ts'
import { xidLiteral } from './xa.ts'

/** P3: overflows unless the server flushes. Each branch checks, because an operator or a failover can change the setting at any time. */
const CHECK_FLUSH = `@concordat_flushes = ~0 + (NOT (${FLUSHES}))`
const OUT_OF_RANGE = 1690

interface Server extends KeyServer {
  readonly resource: string
  readonly allowsUnflushed: boolean
}

/**
 * Begins a branch, in one round trip if the connection allows that. The session returns to its pool unchanged.
 *
 * @throws ResourceMisconfiguredError
 */
export async function beginXa(
  held: MysqlPooledSession<unknown>,
  { resource, allowsUnflushed, isMariadb, hasServerSessionId }: Server,
  identity: BranchIdentity,
  { isolation, idleMsMax }: BeginOptions,
): Promise<void> {
  const settings = allowsUnflushed ? [] : [CHECK_FLUSH]
  if (idleMsMax !== undefined) {
    const limit = `CAST(LEAST(@@SESSION.wait_timeout, ${Math.ceil(idleMsMax / 1_000)}) AS UNSIGNED)`
    settings.push('@concordat_idle = @@SESSION.wait_timeout', `SESSION wait_timeout = ${limit}`)
  }
  const statements = settings.length === 0 ? [] : [`SET ${settings.join(', ')}`]
  if (isolation !== undefined) statements.push(`SET TRANSACTION ISOLATION LEVEL ${isolation.toUpperCase()}`)
  statements.push(`XA START ${xidLiteral(identity)}`)
  // A proxy may take MariaDB's compound statement for the beginning of a transaction.
  const isTogether = held.allowsMultipleStatements || (isMariadb && hasServerSessionId)
  try {
    for (const text of isTogether ? [asOneString(held, statements)] : statements) await held.run(text)
  } catch (error) {
    throw errnoOf(error) === OUT_OF_RANGE ? new ResourceMisconfiguredError(resource, UNFLUSHED) : error
  }
  if (idleMsMax !== undefined) held.beforeRelease('SET SESSION wait_timeout = @concordat_idle')
}
