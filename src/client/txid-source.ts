import { randomFillSync } from 'node:crypto'
import { type Clock, issuerOf, type Logger, makeTxid, type Txid, warn } from '../base/index.ts'
import type { CoordinatorClient } from '../protocol/index.ts'
import { SharedIssuer } from './deciding-database/shared-issuer.ts'
import { type ClaimTaker, Issuer, type IssuerParts } from './issuer.ts'

export interface TxidSourceParts {
  readonly coordinators: Pick<CoordinatorClient, 'clusterId' | 'claim' | 'describe'>
  readonly clock: Clock
  readonly logger: Logger
  /** With a deciding database, which reports changes itself: see `IssuerParts`. No `leadMs` means that no claims are needed. */
  readonly claims?: { readonly leadMs: number | undefined; readonly isShared?: boolean } | undefined
  /** Writes random bytes; in the simulator, seeded ones. */
  readonly randomFill?: ((bytes: Uint8Array) => void) | undefined
}

const FLEET_LEAD_MS = 200
/** An id has only four. Drawing fewer would change the course of recorded simulations. */
const ISSUER_RANDOM_BYTES = 6
const TXID_RANDOM_BYTES = 10

/** A new txid. No branch of it may be prepared, and no service called, before its issuer has claimed it. */
export interface IssuedTxid {
  readonly txid: Txid
  /** Undefined if the coordinators take no claims. */
  readonly issuer: Issuer | undefined
  /** Replaces `issuer` with a list of deciding databases. */
  readonly sharedIssuer?: SharedIssuer
}

/** Makes the txids of a client. It replaces its issuer when that can't go on, which is rare. */
export class TxidSource {
  readonly #parts: TxidSourceParts
  readonly #issuerParts: IssuerParts | undefined
  #issuer: Issuer | undefined
  #sharedIssuer: SharedIssuer | undefined

  constructor(parts: TxidSourceParts) {
    const { coordinators, clock, logger, claims } = parts
    this.#parts = parts
    const onLogChanged = (from: string, to: string): void => {
      const message = `the coordinators answer from log ${to} instead of log ${from}: their log was replaced, or the addresses lead to two fleets. Check for orphaned branches with concordat in-doubt`
      if (claims === undefined) warn(logger, { from, to }, message)
    }
    const leadMs = claims === undefined ? FLEET_LEAD_MS : claims.leadMs
    if (leadMs !== undefined && takesClaims(coordinators))
      this.#issuerParts = { coordinators, clock, leadMs, onLogChanged }
  }

  next(): IssuedTxid {
    const nowMs = Math.floor(this.#parts.clock.wallMs())
    const { claims } = this.#parts
    if (claims?.isShared === true && claims.leadMs !== undefined) return this.#nextShared(nowMs, claims.leadMs)
    if (this.#issuerParts === undefined)
      return { txid: makeTxid(nowMs, this.#random(TXID_RANDOM_BYTES)), issuer: undefined }
    if (this.#issuer?.canIssue(nowMs) !== true) {
      this.#issuer = new Issuer(this.#issuerParts, this.#random(ISSUER_RANDOM_BYTES), nowMs, this.#issuer?.logId)
    }
    return { txid: this.#issuer.issue(nowMs), issuer: this.#issuer }
  }

  /** The present issuer, if it made `txid`. */
  issuerOf(txid: Txid): Issuer | undefined {
    return issuerOf(txid) === this.#issuer?.id ? this.#issuer : undefined
  }

  /** The log lacks the claim of `txid`, so it would also refuse the next txids of that issuer. */
  refused(txid: Txid): void {
    this.issuerOf(txid)?.retire()
  }

  #nextShared(nowMs: number, leadMs: number): IssuedTxid {
    if (this.#sharedIssuer?.canIssue(nowMs) !== true) {
      const parts = { clock: this.#parts.clock, leadMs, onLogChanged: () => {} }
      this.#sharedIssuer = new SharedIssuer(parts, this.#random(ISSUER_RANDOM_BYTES), nowMs)
    }
    return { txid: this.#sharedIssuer.issue(nowMs), issuer: undefined, sharedIssuer: this.#sharedIssuer }
  }

  #random(length: number): Buffer {
    const { randomFill = randomFillSync } = this.#parts
    const bytes = Buffer.alloc(length)
    randomFill(bytes)
    return bytes
  }
}

function takesClaims(coordinators: TxidSourceParts['coordinators']): coordinators is ClaimTaker {
  return coordinators.claim !== undefined
}
