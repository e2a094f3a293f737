import { type Logger, warn } from '../../base/index.ts'
import { PLACEHOLDER_BRANCH } from '../../protocol/index.ts'

/** Maximum number of databases to warn about. */
const NAMED_MAX = 100

/** Warns once about each database that the coordinators do not know, in the log of the application that uses it. */
export class UnconfiguredDatabases {
  readonly #logger: Logger
  readonly #named = new Set<string>()
  readonly #advice: string

  /** @param advice the end of the message: what the reader should do */
  constructor(logger: Logger, advice: string) {
    this.#logger = logger
    this.#advice = advice
  }

  /** @param configured the databases that the coordinators know */
  warnAbout(databases: Iterable<string>, configured: readonly string[]): void {
    for (const database of databases) {
      if (database === PLACEHOLDER_BRANCH.participant) continue
      if (this.#named.has(database) || this.#named.size >= NAMED_MAX) continue
      this.#named.add(database)
      const known = configured.length === 0 ? 'none' : configured.join(', ')
      const message = `the coordinators do not know the database "${database}" (they know: ${known}). Transactions commit, but when this application dies during one, the work that it left prepared there keeps its locks until an operator ends it. ${this.#advice}`
      // Warn even without a logger. Otherwise the mistake shows only when an application has died.
      warn(this.#logger, { resource: database, configured }, message)
    }
  }
}
