/** `flights` decides. `hotels` is a PostgreSQL and `cars` a MariaDB, and both prepare. */
export const DATABASES = ['flights', 'hotels', 'cars'] as const
export type Database = (typeof DATABASES)[number]

type Settled = 'done' | 'unknownGid' | 'busy'

/** The calls that concern one transaction, and their results. */
export interface Results {
  'transaction()': 'committed' | 'aborted' | 'unknown'
  'outcome()': 'committed' | 'aborted' | 'forgotten' | 'unknown'

  // Branches
  begin: 'done'
  prepare: 'commit' | 'abort' | 'readOnly'
  insert: 'inserted' | 'duplicate' | 'otherServer'
  /** The commit row is sent together with COMMIT, unless an `insert` follows. */
  'defer row': 'done'
  /** The COMMIT of the deciding branch. `refused` includes a session that the server terminated inside the transaction. */
  decide: 'committed' | 'refused' | 'duplicate'
  commit: Settled
  'roll back': Settled
  list: 'prepared' | 'absent'
  'list for cleanup': 'prepared' | 'absent'
  evidence: 'committed' | 'aborted' | 'none'

  // Reads of the decision tables. `lock` is the statement alone, whose transaction may still fail.
  'read row': 'none' | 'commit' | 'abort' | 'proven abort' | 'no commit'
  'read claim': 'present' | 'absent'
  'read watermark': 'below' | 'past'
  lock: 'commit' | 'abort' | 'locked'

  // Writes. Each lasts from the COMMIT of its transaction to the reply.
  'write claim': 'done'
  'update commit row': 'done'
  /** A proven abort row, after a read of the claim or of such a row. */
  'presume abort': 'done'
  /** A proven abort row, without such a read. */
  'record abort': 'done'
  'write unproven abort': 'done'
  'raise watermark': 'done'
  'delete row': 'done'
  'delete claim': 'done'

  /** The test's own query for the transaction's work, after all replicas have stopped. */
  inspect: 'present' | 'absent'
  crash: 'done'
}

export type Call = keyof Results

/** Times count the requests and replies of all replicas, from 1. */
export interface TraceEvent {
  readonly replica: string
  readonly call: Call
  readonly database: Database
  readonly start: number
  /** Both are undefined if the call failed or never returned. It may then take effect at any later time. */
  readonly end?: number
  readonly result?: Results[Call]
}

/** In the order in which the calls were made. */
export type Trace = readonly TraceEvent[]

export function describeEvent({ replica, call, database, start, end, result }: TraceEvent): string {
  const place = call.endsWith('()') || call === 'crash' ? '' : ` in ${database}`
  return `${`${start}..${end ?? ''}`.padEnd(9)} ${replica}: ${call}${place} → ${result ?? 'no answer'}`
}
