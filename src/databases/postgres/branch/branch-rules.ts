import type { Clock } from '../../../base/index.ts'
import type { StatementRules, Syntax } from '../../sql/index.ts'
import type { Run } from '../driver.ts'
import { readEagerTables } from '../eager-tables.ts'
import { orderedRules } from '../ordering/ordered-branch.ts'
import { postgresRules } from '../statement-rules.ts'

/** For this long, only the check before the commit notices a write through a database's first eager server. */
const FRESH_MS = 10_000

/** The rules for the application's statements in one database, which depend on its eager tables. */
export class BranchRules {
  readonly syntax: Syntax
  plain: StatementRules
  /** For the level `globally serializable`. */
  ordered: StatementRules
  hasEagerServer = false
  readonly #clock: Clock
  #freshUntilMs = 0

  constructor(hasBackslashEscapes: boolean, clock: Clock) {
    this.syntax = { kind: 'postgres', hasBackslashEscapes }
    this.plain = postgresRules(this.syntax)
    this.ordered = orderedRules(this.plain)
    this.#clock = clock
  }

  get isStale(): boolean {
    return this.#clock.monotonicMs() >= this.#freshUntilMs
  }

  /** Call it outside of a transaction. Branches that have begun keep their rules. */
  async refresh(run: Run): Promise<void> {
    const untilMs = this.#clock.monotonicMs() + FRESH_MS
    const eager = await readEagerTables(run)
    this.#freshUntilMs = untilMs
    if (eager === undefined) return
    this.hasEagerServer = eager !== 'noServer'
    this.plain = postgresRules(this.syntax, eager === 'noServer' ? undefined : eager)
    this.ordered = orderedRules(this.plain)
  }
}
