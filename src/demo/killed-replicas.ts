import { type IssuerId, issuerOf, type Txid } from '../base/index.ts'

/**
 * A branch that ends sooner after a kill was ended by a statement that the replica had already sent. Counting it would make recovery
 * look faster than it is.
 */
const IN_FLIGHT_MS = 250

/** Measures the time from the kill of a replica until the databases list none of its prepared branches. */
export class KilledReplicas {
  readonly #killedMs = new Map<IssuerId, number>()
  readonly #freeAfterMs = new Map<IssuerId, number>()
  /** The killed replicas that had branches in the last listing. */
  #holding: ReadonlySet<IssuerId> = new Set()

  /** One duration for each kill that left branches, once they have ended. */
  get freeAfterMs(): readonly number[] {
    return [...this.#freeAfterMs.values()]
  }

  add(issuer: IssuerId, killedMs: number): void {
    this.#killedMs.set(issuer, killedMs)
  }

  /** Takes the txids of all prepared branches, which were listed between `askedMs` and `answeredMs`. */
  observe(prepared: readonly Txid[], askedMs: number, answeredMs: number): void {
    const isDead = (issuer: IssuerId): boolean => askedMs >= (this.#killedMs.get(issuer) ?? askedMs) + IN_FLIGHT_MS
    const holding = new Set(prepared.flatMap((txid) => issuerOf(txid) ?? []).filter(isDead))
    for (const issuer of this.#holding) {
      if (!holding.has(issuer)) this.#freeAfterMs.set(issuer, answeredMs - this.#killedMs.get(issuer)!)
    }
    this.#holding = holding
  }
}
