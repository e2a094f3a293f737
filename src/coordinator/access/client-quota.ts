import type { BranchRecord } from '../../protocol/index.ts'
import { type Rejected, RejectionCode, rejectionOf } from '../../protocol/wire/index.ts'
import type { Caller } from './authorization.ts'

/** Limits on the open commit requests of one application at one coordinator. */
export interface ClientLimits {
  /** Open commit requests. */
  readonly openMax?: number | undefined
  /** Branches in them. */
  readonly branchesMax?: number | undefined
  /** Bytes of the branches' names and evidence. */
  readonly bytesMax?: number | undefined
}

/** A tenth of the coordinator's default limit of open transactions. */
export const CLIENT_DEFAULTS = { openMax: 10_000, branchesMax: 100_000, bytesMax: 64 * 1024 * 1024 }

type CountedRequest = { readonly branches: readonly BranchRecord[] }

/** Estimated memory for the fixed fields of a request and a branch. */
const REQUEST_BYTES = 128
const BRANCH_BYTES = 64

/**
 * Limits the open commit requests of one session, so that one runaway application can't exhaust the coordinator. Aborts
 * and inquiries are not counted, because they release locks.
 */
export class ClientQuota {
  readonly #limits: typeof CLIENT_DEFAULTS
  #open = 0
  #branches = 0
  #bytes = 0

  constructor({
    openMax = CLIENT_DEFAULTS.openMax,
    branchesMax = CLIENT_DEFAULTS.branchesMax,
    bytesMax = CLIENT_DEFAULTS.bytesMax,
  }: ClientLimits = {}) {
    this.#limits = { openMax, branchesMax, bytesMax }
  }

  /**
   * Counts a request against the quota. If no other request is open, it may have any size.
   *
   * @returns a description of the limit that the request would exceed; undefined if it is accepted
   */
  acquire(request: CountedRequest): string | undefined {
    const { openMax, branchesMax, bytesMax } = this.#limits
    const branches = request.branches.length
    const bytes = bytesOf(request)
    if (this.#open >= openMax) return `${openMax} transactions (clients.openMax)`
    if (this.#open > 0 && this.#branches + branches > branchesMax)
      return `${branchesMax} branches (clients.branchesMax)`
    if (this.#open > 0 && this.#bytes + bytes > bytesMax) return `${bytesMax} bytes (clients.bytesMax)`
    this.#open++
    this.#branches += branches
    this.#bytes += bytes
    return undefined
  }

  /** Releases the quota of an answered request. */
  release(request: CountedRequest): void {
    this.#open--
    this.#branches -= request.branches.length
    this.#bytes -= bytesOf(request)
  }
}

function bytesOf({ branches }: CountedRequest): number {
  let bytes = REQUEST_BYTES + branches.length * BRANCH_BYTES
  for (const { participant, evidence } of branches) bytes += participant.length + (evidence?.length ?? 0)
  return bytes
}

/** All callers share the listener's connection limit, and a read-only caller must not exhaust it. */
const VIEWER_CONNECTIONS_MAX = 64

/**
 * Refuses a new connection of a read-only caller that has reached its limit.
 *
 * @param connected one entry for each open connection
 */
export function refuseViewer({ name, roles }: Caller, connected: () => readonly Caller[]): Rejected | undefined {
  if (roles.has('application') || roles.has('operator')) return undefined
  if (connected().filter((each) => each.name === name).length < VIEWER_CONNECTIONS_MAX) return undefined
  const message = `a viewer may have ${VIEWER_CONNECTIONS_MAX} connections to one coordinator; close some of them`
  return rejectionOf(RejectionCode.tooManyConnections, message)
}
