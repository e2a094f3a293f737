import type { Clock, ClusterId, Logger } from '../../base/index.ts'
import type { Journal } from '../service/journal.ts'

/** The instance that opens a journal. */
export interface JournalOwner {
  /** The service's name. */
  readonly name: string
  readonly clusterId: ClusterId
  readonly clock: Clock
  readonly logger: Logger
  /** Limit of branches that an instance loads. */
  readonly openMax: number
}

/**
 * A journal in the service's own database, created by `postgresJournal` or `mysqlJournal`. Pass it as `journal` to
 * `participant` or `httpParticipant`; several may share one. `Sql` is the client that the handlers get.
 */
export interface ServiceJournal<Sql> {
  readonly kind: 'postgres' | 'mysql'
  /** Statements that create its tables, for a migration. */
  readonly schema: string
  /**
   * @internal
   * @throws JournalUnusableError, ResourceUnavailableError, ResourceMisconfiguredError
   */
  open(owner: JournalOwner): Promise<Journal<Sql>>
}
