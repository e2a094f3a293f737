import { type Clock, type ClusterId, parseGid, txidTimeMs } from '../../base/index.ts'
import type { Blocker, PreparedBranch } from '../sql/index.ts'
import { type Blocked, type InDoubtReport, type InspectionScope, NOTHING_BLOCKED } from '../sql/index.ts'
import { isMariadb } from './setup-check.ts'
import type { Run } from './shapes.ts'
import { type InnodbBlocking, innodbBlocking, metadataWaiters } from './waits/blocked-sessions.ts'
import { gidOf, ownBranches, xaRecover } from './xa.ts'

/**
 * The prepared branches of `cluster` on this server, and what they block.
 *
 * InnoDB does not map its transactions to xids, so blocked sessions can be attributed to a branch only when exactly one
 * is prepared.
 */
export async function inspectMysql(
  run: Run,
  cluster: ClusterId | undefined,
  scope?: InspectionScope,
): Promise<InDoubtReport> {
  const rows = await xaRecover(run)
  const listed = ownBranches(rows)
  const isOwn = (branch: PreparedBranch): boolean => scope?.selects?.(branch) ?? branch.cluster === cluster
  const rest = { slots: undefined, foreign: { here: rows.length - listed.filter(isOwn).length, elsewhere: 0 } }
  if (rows.length === 0) return { ...rest, branches: [], unattributed: NOTHING_BLOCKED, notes: [] }

  const onMariadb = await isMariadb(run)
  const blocking = await innodbBlocking(run, onMariadb)
  const isCertain = rows.length === 1 && listed.length === 1 && blocking?.prepared === 1
  const { sessions, sessionCount, tables, tableCount } = blocking ?? NOTHING_BLOCKED
  const found = { sessions, sessionCount, tables, tableCount }
  const own: Blocked = isCertain ? found : NOTHING_BLOCKED
  const all = listed.map((branch) => ({ ...branch, ...own, owner: undefined, vacuum: undefined }))
  return {
    ...rest,
    branches: all.filter(isOwn),
    otherClusters: all.filter((branch) => !isOwn(branch)),
    unattributed: isCertain ? NOTHING_BLOCKED : found,
    notes: notesOf(blocking, onMariadb, await metadataWaiters(run)),
  }
}

/** The prepared transactions of this server. XA keeps no time, so a branch has the age of its transaction. */
export async function mysqlBlockers(run: Run, clock: Clock): Promise<readonly Blocker[]> {
  const rows = await xaRecover(run)
  if (rows.length === 0) return []
  const sessions = (await innodbBlocking(run, await isMariadb(run)))?.waiters
  // The holder may have been prepared since the first list.
  const later = sessions?.length ? await xaRecover(run) : []
  return [...new Map([...rows, ...later].map((row) => [String(row.data), row])).values()].map((row) => {
    const gid = gidOf(row) ?? ''
    const txid = parseGid(gid)?.txid
    if (txid === undefined) return { gid: JSON.stringify(String(row.data)), ageMs: Number.MAX_SAFE_INTEGER, sessions }
    return { gid, ageMs: clock.wallMs() - txidTimeMs(txid), sessions }
  })
}

function notesOf(blocking: InnodbBlocking | undefined, onMariadb: boolean, waiters: readonly number[]): string[] {
  const notes: string[] = []
  if (blocking === undefined)
    notes.push(
      `what is blocked can't be seen: this database user lacks privileges; GRANT PROCESS ON *.* ${onMariadb ? 'shows' : 'and GRANT SELECT ON performance_schema.* show'} it`,
    )
  else if (onMariadb && blocking.tableCount > blocking.tables.length)
    notes.push('MariaDB names a locked table only while a session waits for it')
  const owners = onMariadb ? (blocking?.owners ?? []) : []
  if (owners.length > 0)
    notes.push(
      `prepared by ${sessionList(owners.toSorted((a, b) => a - b))}, still connected: usually the application is about to end these branches, and meanwhile MariaDB lets no other session do it; if it hangs, KILL CONNECTION frees its branch`,
    )
  if (waiters.length > 0) {
    notes.push(
      `${sessionList(waiters)} ${waiters.length === 1 ? 'waits' : 'wait'} for a metadata lock; the server does not say whether a prepared branch has it`,
    )
  }
  return notes
}

function sessionList(ids: readonly number[]): string {
  return `${ids.length === 1 ? 'session' : 'sessions'} ${ids.join(', ')}`
}
