import { type Logger, warn } from '../../base/index.ts'
import type { ActiveTransaction } from '../active-transaction.ts'
import { databasesIn } from '../branches/branch.ts'

/**
 * PostgreSQL's SERIALIZABLE reads from a snapshot and checks only its own conflicts, so it can order two transactions differently from
 * another participant. InnoDB and the key-value store lock what they read, which gives all of them one order.
 */
export class IsolationWarning {
  readonly #logger: Logger
  #hasWarned = false

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Warns once if a transaction asks for more than its participants can give together. */
  check({ txid, asksSerializable, branches }: ActiveTransaction): void {
    if (!asksSerializable || this.#hasWarned) return
    const name = databasesIn(branches).find(({ resource }) => resource.kind === 'postgres')?.resource.name
    if (name === undefined) return
    this.#hasWarned = true
    warn(
      this.#logger,
      { txid, resource: name },
      `isolation: 'serializable' holds inside the PostgreSQL database "${name}", but not across it and other participants: ` +
        "read skew and write skew are possible. isolation: 'globally serializable' prevents them; see docs/concepts/isolation.md. " +
        `If each database's own guarantee is enough, name the databases: isolation: { ${name}: 'serializable', … }.`,
    )
  }
}
