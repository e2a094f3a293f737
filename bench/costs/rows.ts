import type pg from 'pg'
import type { Transfer } from '../lib/accounts.ts'
import type { DurableFile } from '../lib/disk.ts'

/**
 * The rows of the cost table, by the code that runs them. Each adds one feature to the row before it.
 *
 * An async context switches promise hooks on for its whole process, and `postgres()` instruments its pool, so the earlier rows can't share
 * a process with them.
 */
export const ROWS = {
  byHand: {
    byHand: 'two-phase commit by hand, with a log file',
    marker: '+ marker that detects a hidden `COMMIT` (P1)',
    evidence: '+ evidence of the outcome: xid and WAL position (P8)',
    role: '+ role reset, so that recovery may end the branch (P7)',
  },
  adapter: {
    adapter: 'the adapter instead: statement queue and guards (P1), admission',
    sharing: '+ session sharing, which prevents pool deadlocks',
    deferred: '+ `BEGIN` with the first statement, command tags instead of the marker',
  },
  context: {
    context: '+ async context, so that plain calls join the transaction (P1)',
    deadline: '+ deadline, which can cancel each wait (P7)',
  },
  client: {
    enlist: '+ `transaction()` with `tx.enlist`: the commit protocol (P1, P5, P8)',
    plainCalls: 'plain calls instead of `tx.enlist`, with the check for a missing `await` (P1)',
    reports: '+ reports of waiting and running transactions, for deadlocks and presumed abort (P5)',
    tracing: '+ a subscriber of the tracing channel',
    embedded: 'embedded coordinator instead of the log file (P2, P7)',
    fleet: 'three coordinators instead of the log file (P3, P6)',
    deciding: 'deciding database instead of the log file',
  },
  decisionRow: { byHandRow: 'for comparison: by hand, decision row in one of the databases' },
} as const

/** The same for a transaction with one `UPDATE` in one database. */
export const ONE_DATABASE_ROWS = {
  byHand: { oneByHand: '`BEGIN` … `COMMIT` by hand' },
  adapter: {
    oneAdapter: 'the adapter instead: statement queue and guards (P1), session sharing, `BEGIN` with the statement',
  },
  context: {
    oneContext: '+ async context, so that plain calls join the transaction (P1)',
    oneDeadline: '+ deadline, which can cancel each wait (P7)',
  },
  client: {
    oneTransaction: '+ `transaction()` with plain calls: missing `await` (P1), unknown outcome (P8)',
    oneDeciding: '+ deciding database, whose recovery runs in the background (P7)',
  },
  decisionRow: {},
} as const

export type Group = keyof typeof ROWS
type RowOf<Name extends Group> = keyof (typeof ROWS)[Name] | keyof (typeof ONE_DATABASE_ROWS)[Name]
export type Row = { [Name in Group]: RowOf<Name> }[Group]

/** The rows that build on another row than the one before them. */
export const BASES: Partial<Record<Row, Row>> = { embedded: 'reports', fleet: 'reports', deciding: 'reports' }

/** What the rows of one process share. */
export interface Shared {
  readonly pools: readonly [pg.Pool, pg.Pool]
  readonly log: DurableFile
  readonly directory: string
  readonly coordinators: readonly string[]
}

export type Transfers<Name extends Group> = Readonly<Record<RowOf<Name>, Transfer>>
