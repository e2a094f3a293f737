import type { Txid } from '../../../src/base/index.ts'
import type { CommitRequest } from '../../../src/protocol/requests.ts'
import type { BankDatabase } from '../workload/bank-database.ts'
import type { Workload } from '../workload/workload.ts'
import type { LogSet } from './log-set.ts'

/** A transaction that an application has begun. */
export interface BegunTransaction {
  readonly txid: Txid
  /** In true time. */
  readonly begunMs: number
  /** Whether its client has switched to another log since. That may replace its claim (`return-from-twin`). */
  readonly hasClientMoved: () => boolean
  /** Its commit request, if that may still arrive anywhere: the client has not taken it for refused. */
  request: CommitRequest | undefined
}

/** What the processes of a run with several logs share. */
export interface SharedState extends Workload {
  readonly logs: LogSet
  readonly databases: readonly BankDatabase[]
  /** The addresses with which every client is configured. */
  readonly addresses: readonly string[]
  /** In the order of their beginning. */
  readonly transactions: Map<string, BegunTransaction>
}
