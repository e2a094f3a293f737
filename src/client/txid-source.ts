import { randomFillSync } from 'node:crypto'
import { type Clock, issuerOf, type Logger, makeTxid, type Txid, warn } from '../base/index.ts'
import type { CoordinatorClient } from '../protocol/index.ts'
import { type ClaimTaker, type Issuer, SharedIssuer } from './issuer.ts'

export interface TxidSourceParts {
  readonly coordinators: Pick<CoordinatorClient, 'clusterId' | 'claim' | 'describe'>
  readonly clock: Clock
  readonly logger: Logger
  /** With a deciding database, which reports changes itself: see `IssuerParts`. No `leadMs` means that no claims are needed. */
  readonly claims?: { readonly leadMs: number | undefined } | undefined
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
  /** Undefined if no claim is needed, or if the transaction has yet to choose its deciding database. */
  readonly issuer: Issuer | undefined
  readonly sharedIssuer?: SharedIssuer
}

/** Makes the txids of a client. It replaces its issuer when that can't go on, which is rare. */
export class TxidSource {
  readonly #parts: TxidSourceParts
  #issuer: Issuer | undefined
  #sharedIssuer: SharedIssuer | undefined

  constructor(parts: TxidSourceParts) {
    this.#parts = parts
  }

  next(): IssuedTxid {
    const { coordinators, clock, claims } = this.#parts
    const nowMs = Math.floor(clock.wallMs())
    const only = takesClaims(coordinators) ? coordinators : undefined
    const leadMs = claims === undefined ? only && FLEET_LEAD_MS : claims.leadMs
    if (leadMs === undefined) return { txid: makeTxid(nowMs, this.#random(TXID_RANDOM_BYTES)), issuer: undefined }
    if (this.#sharedIssuer?.canIssue(nowMs) !== true) {
      const parts = { clock, leadMs, onLogChanged: (from: string, to: string) => this.#warnOfLog(from, to) }
      this.#sharedIssuer = new SharedIssuer(parts, this.#random(ISSUER_RANDOM_BYTES), nowMs)
    }
    const txid = this.#sharedIssuer.issue(nowMs)
    this.#issuer = only && this.#sharedIssuer.claimIn(only, txid, this.#issuer?.logId)
    return { txid, issuer: this.#issuer, sharedIssuer: this.#sharedIssuer }
  }

  /** The present issuer, if it made `txid`. */
  issuerOf(txid: Txid): Issuer | undefined {
    return issuerOf(txid) === this.#sharedIssuer?.id ? this.#issuer : undefined
  }

  /** The log lacks the claim of `txid`, so it would also refuse the next txids of that issuer. */
  refused(txid: Txid): void {
    this.issuerOf(txid)?.retire()
  }

  #warnOfLog(from: string, to: string): void {
    const message = `the coordinators answer from log ${to} instead of log ${from}: their log was replaced, or the addresses lead to two fleets. Check for orphaned branches with concordat in-doubt`
    if (this.#parts.claims === undefined) warn(this.#parts.logger, { from, to }, message)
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
