import { type BranchId, type Gid, unreachable } from '../../base/index.ts'
import type { BranchSession } from '../../databases/sql/index.ts'
import type { CallTicket, CoordinatorClient, Decision, Knowledge } from '../../protocol/index.ts'
import { DEFAULTS } from '../defaults.ts'
import type { Ending, Hooks } from '../hooks.ts'
import type { JoinedWork } from './joined-work.ts'

/** How a branch has ended in this process. One that voted `readOnly` receives no decision. */
export type BranchEnding = Ending | 'readOnly'

export interface JoinedHooksParts {
  readonly hooks: Hooks | undefined
  /** Ends the branches that have voted `readOnly` but hold. */
  readonly endHolding: (decision: Decision | undefined) => void
  readonly ticket: CallTicket
  readonly work: JoinedWork
  readonly branches: readonly BranchId[]
  readonly coordinators: Pick<CoordinatorClient, 'inquire'> | undefined
  readonly hasEscaped: (isRolledBack: boolean) => boolean
}

/** After this many inquiries, which take some minutes, the outcome counts as unknown. */
const INQUIRIES_MAX = 60

const DECISIONS = { committed: 'commit', rolledBack: 'abort', unknown: undefined } as const

/**
 * Runs the hooks of a joined call, once, when all its branches have ended in this process. Branches that hold end at the same moment.
 *
 * The transaction's outcome alone says nothing about a call, because a transaction may commit without it. Only PREPARE proves that the
 * commit request names the call. So:
 *
 * 1. A call with hooks has at least one branch in this process: see `emptySession`.
 * 2. A branch that is rolled back without a vote to commit proves that the call's work never commits.
 * 3. If every branch has voted `readOnly`, the call shares the transaction's outcome, for which this process asks.
 */
export class JoinedHooks {
  readonly #parts: JoinedHooksParts
  readonly #endings = new Map<BranchId, BranchEnding>()
  #phase: 'waiting' | 'asking' | 'over' = 'waiting'

  constructor(parts: JoinedHooksParts) {
    this.#parts = parts
  }

  /** Whether the call must stay in memory for its hooks. */
  get isPending(): boolean {
    return this.#phase !== 'over'
  }

  /** Notes the end of some branches. The first one of each counts. */
  ended(branches: readonly BranchId[], ending: BranchEnding): void {
    for (const branch of branches) this.#endings.getOrInsert(branch, ending)
    if (this.#phase !== 'waiting' || !this.#parts.branches.every((branch) => this.#endings.has(branch))) return
    const [first, second] = new Set([...this.#endings.values(), ending].filter((each) => each !== 'readOnly'))
    if (first === undefined) this.#ask()
    else this.#run(second === undefined ? first : 'unknown')
  }

  /** Reports the hooks as lost and rolls back holding branches, because this process stops following the call. */
  abandon(): void {
    this.#run('unknown')
  }

  #ask(): void {
    const { ticket, work, coordinators } = this.#parts
    const { cluster: clusterId, txid } = ticket
    if (coordinators === undefined) return this.abandon()
    this.#phase = 'asking'
    const inquire = async (): Promise<boolean> => {
      // `settle` marks a participant that has voted. To the others, the coordinators present a commit as `forgotten`.
      const reply = await coordinators.inquire({ clusterId, txid, settle: true }, DEFAULTS.outcomeTimeoutMs)
      const ending = reply.kind === 'refused' ? undefined : endingOf(reply.outcome)
      if (ending !== undefined) this.#run(ending)
      return !this.isPending
    }
    const limits = { attemptsMax: INQUIRIES_MAX, onGivenUp: () => this.abandon() }
    // The vote goes first. After the last vote, the coordinators hold an inquiry until they have decided, which saves a back-off.
    work.clock.after(0, () => void work.background.repeat({ txid, work: 'hooks' }, inquire, limits))
  }

  #run(ending: Ending): void {
    if (this.#phase === 'over') return
    this.#phase = 'over'
    const { hooks, endHolding, ticket, work, hasEscaped } = this.#parts
    endHolding(DECISIONS[ending])
    if (hooks === undefined) return
    work.background.track(hooks.run(hasEscaped(ending === 'rolledBack') ? 'unknown' : ending, ticket.txid, work.logger))
  }
}

/** Undefined while the transaction is not decided. */
function endingOf(outcome: Knowledge): Ending | undefined {
  switch (outcome.kind) {
    case 'committed':
      return 'committed'
    case 'aborted':
      return 'rolledBack'
    case 'forgotten':
      return 'unknown'
    case 'preparing':
    case 'unknown':
      return undefined
    default:
      return unreachable(outcome)
  }
}

/** The session of a branch that exists only to receive PREPARE, for a call with hooks that used no database. */
export function emptySession(gid: Gid): BranchSession<undefined> {
  return {
    gid,
    session: undefined,
    poisonedBy: undefined,
    prepare: async () => ({ kind: 'readOnly' }),
    commitOnePhase: async () => {},
    commit: async () => ({ kind: 'done' }),
    abort: async () => ({ kind: 'done' }),
    handOver: async () => {},
  }
}
