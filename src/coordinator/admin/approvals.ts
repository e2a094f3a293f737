import { type Clock, ConcordatError, RecentMap } from '../../base/index.ts'
import type { ApprovalsAnswer } from '../admin-api/index.ts'
import { summarizeOverride } from '../admin-api/index.ts'

/** How long an order waits for a second person. */
const WAIT_MS = 900_000
/** Of all operators together; the oldest goes first. */
const PENDING_MAX = 100
/** Without those that look or sound alike. */
const LETTERS = '23456789ABCDEFGHJKMNPQRSTVWXYZ'
const CODE_LETTERS = 4

/** An order needs the approval of a second operator. It waits for that; nothing was changed. */
export class ApprovalNeededError extends ConcordatError {
  readonly code = 'APPROVAL_NEEDED'
}

/** The caller may not approve this order, or no such order waits. Nothing was changed. */
export class ApprovalRefusedError extends ConcordatError {
  readonly code = 'APPROVAL_REFUSED'
}

/** An order that waits for a second person. */
export interface PendingOverride {
  readonly code: string
  readonly method: string
  readonly parameters: unknown
  /** Who gave it: the name of a certificate or token. */
  readonly by: string
  /** The same with the address, as records have it. */
  readonly from: string
  /** Whether its author has lost the role since. */
  readonly isRevoked?: () => boolean
  readonly dueMs: number
}

/**
 * Called before a change that needs a second person.
 *
 * @returns who that was, for the log; empty where none is needed @throws ApprovalNeededError
 */
export type RequireApproval = () => string

interface ApprovalsParts {
  readonly clock: Clock
  readonly randomFill: (bytes: Uint8Array) => void
  /** `access.approvals` of the configuration. */
  readonly isNeeded: boolean
}

/** The orders that wait for a second person, in the leader's memory: a new leader knows none of them. */
export class Approvals {
  readonly #parts: ApprovalsParts
  readonly #pending = new RecentMap<string, PendingOverride>(PENDING_MAX)

  constructor(parts: ApprovalsParts) {
    this.#parts = parts
  }

  /** Whether orders against a decision need a second person in this fleet. */
  get isNeeded(): boolean {
    return this.#parts.isNeeded
  }

  /** Keeps an order until a second person approves it. @throws ApprovalNeededError with its code */
  require(override: Omit<PendingOverride, 'code' | 'dueMs'>): never {
    const { method, parameters, by } = override
    const { clock } = this.#parts
    const text = JSON.stringify(parameters)
    // The command repeats an order whose answer was lost.
    const known = this.#current().find(
      (each) => each.method === method && each.by === by && JSON.stringify(each.parameters) === text,
    )
    const code = known?.code ?? this.#newCode()
    if (known === undefined) this.#pending.set(code, { ...override, code, dueMs: clock.monotonicMs() + WAIT_MS })
    throw new ApprovalNeededError(
      `this needs a second person, so nothing was changed yet. Ask another operator to run, within 15 minutes: concordat settle --approve ${code}`,
    )
  }

  /** The order that `by` approves. @throws ApprovalRefusedError */
  approvedBy(code: string, by: string | undefined): PendingOverride {
    const override = this.#current().find((each) => each.code === code.toUpperCase())
    if (override === undefined)
      throw new ApprovalRefusedError(
        `no override waits with the code ${JSON.stringify(code.slice(0, 20))}: it was carried out, is older than 15 minutes, its author is no longer an operator, or another coordinator leads since. To see what waits: concordat settle. Else give the override again`,
      )
    if (by === undefined || by === override.by)
      throw new ApprovalRefusedError(
        `${override.by} gave this override, so another operator must approve it, with a certificate or token of their own`,
      )
    return override
  }

  /** It was carried out, or can't be. */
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
