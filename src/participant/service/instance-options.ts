import { type Logger, option, silentLogger } from '../../base/index.ts'
import type { ParticipantSeams } from '../seams.ts'
import type { ServiceJournal } from '../sql-journal/service-journal.ts'
import type { ServiceHandlers } from './handlers.ts'
import { BRANCH_MANAGER_DEFAULTS } from './options.ts'
import type { JournalTuning } from './wal-journal.ts'

/** Options of a service's instance, with or without a URL. */
export interface InstanceOptions<Sql = undefined> extends ServiceHandlers<Sql> {
  /**
   * The name with which applications enlist the service, shared by all instances. 1 to 64 characters of `A-Z a-z 0-9 .
   * _ -`.
   */
  readonly name: string
  /** The fleet's cluster id, or over HTTP `decide-in` for applications with a single deciding database. A journal belongs to one cluster. */
  readonly cluster: string
  /**
   * Where votes are stored. Either the path of this instance's own directory, on a durable disk and the same after each
   * restart. Or `postgresJournal(pool)` or `mysqlJournal(pool)`: a table in the service's own database, shared by all
   * instances.
   */
  readonly journal: string | ServiceJournal<Sql>
  /** Receives what no call can report, for example votes to abort. Default: no logging. */
  readonly logger?: Logger
  /** Limit of concurrent `prepare` handlers, and of concurrent `commit` and `abort` handlers. Default 32. */
  readonly concurrency?: number
  /** Has no effect: unsafe calls are always refused. `false` is refused. */
  readonly strict?: true
}

/** See ParticipantSeams. @internal */
export interface InstanceSeams extends ParticipantSeams {
  readonly journal?: JournalTuning
}

const CONCURRENCY_MAX = 10_000

/** The checks of the options that all instances share. */
export const INSTANCE_OPTIONS = {
  name: option.participantName,
  cluster: option.ownCluster,
  journal: option.rule('the path of a directory, postgresJournal(pool) or mysqlJournal(pool)', isJournal, (journal) =>
    typeof journal === 'string' ? journal : typeof journal,
  ),
  logger: option.logger(silentLogger),
  concurrency: option.withDefault(option.whole(1, CONCURRENCY_MAX), BRANCH_MANAGER_DEFAULTS.concurrency),
  strict: option.strict,
  prepare: option.callback(),
  commit: option.callback(),
  abort: option.callback(),
} satisfies option.ChecksOf<InstanceOptions>

export type CheckedInstanceOptions = option.Checked<typeof INSTANCE_OPTIONS>

function isJournal(journal: unknown): boolean {
  if (typeof journal === 'string') return journal !== ''
  return typeof (journal as { open?: unknown } | undefined | null)?.open === 'function'
}
