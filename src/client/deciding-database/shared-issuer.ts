import { type IssuerId, issueTxid, SEQUENCE_COUNT, type Txid } from '../../base/index.ts'
import { type ClaimTaker, Issuer, type IssuerParts } from '../issuer.ts'

/** Makes txids that any of several databases may decide. It claims them only in the databases that transactions use. */
export class SharedIssuer {
  readonly #parts: Omit<IssuerParts, 'coordinators'>
  readonly #random: Buffer
  readonly #sinceMs: number
  /** All have the same id. */
  readonly #issuers = new Map<ClaimTaker, Issuer>()
  #newestMs: number
  /** How many txids have the time `#newestMs`. */
  #newestCount = 0

  constructor(parts: Omit<IssuerParts, 'coordinators'>, random: Buffer, nowMs: number) {
    this.#parts = parts
    this.#random = random
    this.#sinceMs = this.#newestMs = nowMs
  }

  /** See `Issuer.canIssue`. */
  canIssue(nowMs: number): boolean {
    for (const issuer of this.#issuers.values()) if (!issuer.canIssue(nowMs)) return false
    return nowMs > this.#newestMs || (nowMs === this.#newestMs && this.#newestCount < SEQUENCE_COUNT)
  }

  issue(nowMs: number): Txid {
    this.#newestCount = nowMs === this.#newestMs ? this.#newestCount + 1 : 1
    this.#newestMs = nowMs
    return issueTxid(nowMs, this.#random.readUInt32BE(0) as IssuerId, this.#newestCount - 1)
  }

  /** Begins to claim one of its txids in a database. @returns the issuer that holds the claims there */
  claimIn(database: ClaimTaker, txid: Txid): Issuer {
    const issuer = this.#issuers.getOrInsertComputed(
      database,
      () => new Issuer({ ...this.#parts, coordinators: database }, this.#random, this.#sinceMs, undefined),
    )
    issuer.adopt(txid)
    return issuer
  }
}
