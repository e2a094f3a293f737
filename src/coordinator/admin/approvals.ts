import { type Clock, ConcordatError, RecentMap } from '../../base/index.ts'
import type { ApprovalsAnswer } from '../admin-api/index.ts'
import { summarizeOverride } from '../admin-api/index.ts'

/** How long an override awaits approval before it expires. */
const WAIT_MS = 900_000
/** The limit for all operators together; the oldest override is evicted first. */
const PENDING_MAX = 100
/** The alphabet of approval codes, without characters that look or sound alike. */
const LETTERS = '23456789ABCDEFGHJKMNPQRSTVWXYZ'
const CODE_LETTERS = 4

/** The override awaits the approval of a second operator. Nothing was changed. */
export class ApprovalNeededError extends ConcordatError {
  readonly code = 'APPROVAL_NEEDED'
}

/** The caller may not approve this override, or no such override is pending. Nothing was changed. */
export class ApprovalRefusedError extends ConcordatError {
  readonly code = 'APPROVAL_REFUSED'
}

/** An override that awaits approval. */
export interface PendingOverride {
  readonly code: string
  readonly method: string
  readonly parameters: unknown
  /** Its author: the name of a certificate or token. */
  readonly by: string
  /** The author's address and name, as they are written to the log record. */
  readonly from: string
  /** Whether its author has since lost the operator role. */
  readonly isRevoked?: () => boolean
  readonly dueMs: number
}

/**
 * Called before a change that may need a second operator's approval.
 *
 * @returns a note about the approval for the log record; empty if none is needed
 * @throws ApprovalNeededError
 */
export type RequireApproval = () => string

interface ApprovalsParts {
  readonly clock: Clock
  readonly randomFill: (bytes: Uint8Array) => void
  /** `access.approvals` of the configuration. */
  readonly isNeeded: boolean
}

/** The overrides that await approval. They exist only in the leader's memory, and are lost when the leader changes. */
export class Approvals {
  readonly #parts: ApprovalsParts
  readonly #pending = new RecentMap<string, PendingOverride>(PENDING_MAX)

  constructor(parts: ApprovalsParts) {
    this.#parts = parts
  }

  /** Whether this fleet requires approval for overrides against a decision. */
  get isNeeded(): boolean {
    return this.#parts.isNeeded
  }

  /** Stores an override until a second operator approves it. @throws ApprovalNeededError with its approval code */
  require(override: Omit<PendingOverride, 'code' | 'dueMs'>): never {
    const { method, parameters, by } = override
    const { clock } = this.#parts
    const text = JSON.stringify(parameters)
    // The CLI repeats a request whose response was lost. The repeat gets the same code.
    const known = this.#current().find(
      (each) => each.method === method && each.by === by && JSON.stringify(each.parameters) === text,
    )
    const code = known?.code ?? this.#newCode()
    if (known === undefined) this.#pending.set(code, { ...override, code, dueMs: clock.monotonicMs() + WAIT_MS })
    throw new ApprovalNeededError(
      `this needs a second person, so nothing was changed yet. Ask another operator to run, within 15 minutes: concordat settle --approve ${code}`,
    )
  }

  /** Returns the pending override with this code, if `by` may approve it. @throws ApprovalRefusedError */
  approvedBy(code: string, by: string | undefined): PendingOverride {
    const override = this.#current().find((each) => each.code === code.toUpperCase())
    if (override === undefined)
      throw new ApprovalRefusedError(
        `no override is pending with the code ${JSON.stringify(code.slice(0, 20))}: it was carried out, is older than 15 minutes, its author is no longer an operator, or the leader has changed. To list pending overrides: concordat settle. Otherwise repeat the command`,
      )
    if (by === undefined || by === override.by)
      throw new ApprovalRefusedError(
        `${override.by} requested this override, so another operator must approve it, with a certificate or token of their own`,
      )
    return override
  }

  /** Removes an override that was executed, or has failed permanently. */
  done({ code }: Pick<PendingOverride, 'code'>): void {
    this.#pending.delete(code)
  }

  answer(): ApprovalsAnswer {
    const nowMs = this.#parts.clock.monotonicMs()
    const orders = this.#current().map(({ code, method, parameters, by, dueMs }) => {
      return { code, by, ...summarizeOverride(method, parameters), leftMs: dueMs - nowMs }
    })
    return { orders }
  }

  #current(): readonly PendingOverride[] {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const [code, { dueMs, isRevoked }] of this.#pending)
      if (dueMs <= nowMs || isRevoked?.()) this.#pending.delete(code)
    return [...this.#pending.values()]
  }

  #newCode(): string {
    const bytes = new Uint8Array(CODE_LETTERS)
    for (;;) {
      this.#parts.randomFill(bytes)
      const code = Array.from(bytes, (byte) => LETTERS[byte % LETTERS.length]).join('')
      if (!this.#pending.has(code)) return code
    }
  }
}
