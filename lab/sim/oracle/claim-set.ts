/** The txids of one issuer with `fromMs` <= time < `beforeMs`. */
export interface Span {
  readonly issuer: number
  readonly fromMs: number
  readonly beforeMs: number
}

/**
 * A set of claims. Unlike the ledger it neither merges nor drops them, and it reads txids by itself
 * (drawn in src/base/issuer.ts), so it shares no mistake with the code that it checks.
 */
export class ClaimSet {
  readonly #byIssuer = new Map<number, Span[]>()

  add({ issuer, fromMs, beforeMs }: Span): void {
    const spans = this.#byIssuer.get(issuer) ?? []
    spans.push({ issuer, fromMs, beforeMs })
    this.#byIssuer.set(issuer, spans)
  }

  covers(txid: string): boolean {
    const madeMs = timeOf(txid)
    const spans = this.#byIssuer.get(Number.parseInt(txid.slice(24, 32), 16)) ?? []
    return spans.some(({ fromMs, beforeMs }) => fromMs <= madeMs && madeMs < beforeMs)
  }

  /** A copy without the txids from `limitMs` on. */
  before(limitMs: number): ClaimSet {
    const copy = new ClaimSet()
    for (const span of [...this.#byIssuer.values()].flat())
      copy.add({ ...span, beforeMs: Math.min(span.beforeMs, limitMs) })
    return copy
  }
}

/** The time in a txid, in ms since 1970. */
export function timeOf(txid: string): number {
  return Number.parseInt(txid.slice(0, 8) + txid.slice(9, 13), 16)
}
