import type { Txid } from '../../base/index.ts'
import type { BeginOptions, BranchIdentity, Query } from '../sql/index.ts'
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
  { isolation, idleMsMax, lockWaitMs, showsRunning }: BeginOptions,
): Promise<void> {
  const settings = allowsUnflushed ? [] : [CHECK_FLUSH]
  const restored: string[] = []
  const limits = { wait_timeout: idleMsMax, innodb_lock_wait_timeout: lockWaitMs, lock_wait_timeout: lockWaitMs }
  for (const [name, ms] of Object.entries(limits)) {
    if (ms === undefined) continue
    const limit = `CAST(LEAST(@@SESSION.${name}, ${Math.ceil(ms / 1_000)}) AS UNSIGNED)`
    settings.push(`@concordat_own_${name} = @@SESSION.${name}`, `SESSION ${name} = ${limit}`)
    restored.push(`SESSION ${name} = @concordat_own_${name}`)
  }
  if (showsRunning) {
    // Last, so that a failed check of the flush takes no lock.
    settings.push(`@concordat_runs = GET_LOCK(${lockOf(identity.txid)}, 0)`)
    restored.push(`@concordat_runs = RELEASE_LOCK(${lockOf(identity.txid)})`)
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
  if (restored.length > 0) held.beforeRelease(`SET ${restored.join(', ')}`)
}

/** See `DecisionTables.isRunning`. Takes no lock itself. */
export async function isLockHeld(query: Query, txid: Txid): Promise<boolean> {
  return (await query(`SELECT IS_USED_LOCK(${lockOf(txid)}) AS owner LIMIT 1`))[0]?.owner !== null
}

function lockOf(txid: Txid): string {
  return `'concordat_${txid}'`
}
