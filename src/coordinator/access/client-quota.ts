import type { BranchRecord } from '../../protocol/index.ts'

/** Limits of the open commit requests of one application at one coordinator. */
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
 * and inquiries are free, because they release locks.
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
   * @returns the limit that the request would exceed, in words; undefined if accepted. A lone request of any size is
   * accepted.
   */
  take(request: CountedRequest): string | undefined {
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

  /** Returns the share of an answered request. */
  give(request: CountedRequest): void {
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
