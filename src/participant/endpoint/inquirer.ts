import { type Clock, type ClusterId, type Logger, Sampler, toError } from '../../base/index.ts'
import type { CoordinatorClient, Decision, Reply } from '../../protocol/index.ts'
import type { BranchKey } from './branch-key.ts'
import type { LocalParticipant, OpenBranchState } from './local-participant.ts'
import type { EndpointOptions } from './options.ts'

export interface InquirerParts {
  readonly participant: Pick<LocalParticipant, 'inDoubt'>
  /** Carries out what the coordinators answered. See `LocalParticipant.decide` for `isForgotten`. */
  readonly decide: (branch: BranchKey, decision: Decision, isForgotten: boolean) => void
  readonly coordinators: Pick<CoordinatorClient, 'inquire'>
  readonly clusterId: ClusterId
  readonly clock: Clock
  readonly logger: Logger
  readonly options: EndpointOptions
}

/** When to ask about a branch next. It resets with each phase. */
interface InquirySchedule {
  readonly phase: OpenBranchState['phase']
  asks: number
  /** Monotonic time; Infinity while an inquiry is in flight. */
  askMs: number
}

/** Limit of concurrent INQUIREs, because after a long outage many branches are in doubt at once. */
const ASKING_MAX = 100

/** Asks the coordinators for the outcome of branches that received no decision. */
export class Inquirer extends Sampler {
  readonly #parts: InquirerParts
  readonly #schedules = new WeakMap<OpenBranchState, InquirySchedule>()
  #asking = 0

  constructor(parts: InquirerParts) {
    super(parts.clock, parts.options.scanMs)
    this.#parts = parts
  }

  /** Scans now and then periodically. */
  override start(): void {
    super.start()
    this.sample()
  }

  sample(): void {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const branch of this.#parts.participant.inDoubt()) {
      if (this.#asking >= ASKING_MAX) return
      if (branch.phase !== 'joined' && branch.phase !== 'voted') continue
      const schedule = this.#scheduleOf(branch)
      if (schedule.askMs <= nowMs) void this.#ask(branch, schedule, nowMs)
    }
  }

  #scheduleOf(branch: OpenBranchState): InquirySchedule {
    const { phase, sinceMs } = branch
    const known = this.#schedules.get(branch)
    if (known?.phase === phase) return known
    const schedule = { phase, asks: 0, askMs: sinceMs + this.#firstMs(phase) }
    this.#schedules.set(branch, schedule)
    return schedule
  }

  #firstMs(phase: OpenBranchState['phase']): number {
    const { joinedAskMs, askMs } = this.#parts.options
    return phase === 'joined' ? joinedAskMs : askMs
  }

  async #ask(branch: OpenBranchState, schedule: InquirySchedule, nowMs: number): Promise<void> {
    const { clock, options, logger, decide } = this.#parts
    const { key } = branch
    this.#asking += 1
    schedule.askMs = Number.POSITIVE_INFINITY
    try {
      const hadPromised = hasPromised(branch)
      const reply = await this.#inquire(branch, nowMs >= branch.dueMs)
      const decision = decisionOf(reply)
      // P1: a commit covers only the branches that it names, and this answer names none. Named branches get the
      // decision.
      if (decision === undefined || (decision === 'commit' && !hasPromised(branch))) return
      const isForgotten = reply.kind === 'outcome' && reply.outcome.kind === 'forgotten'
      // P4: the branch voted while the inquiry was in flight, so the answer does not cover that vote. Ask again later.
      if (isForgotten && !hadPromised && hasPromised(branch)) return
      decide(key, decision, isForgotten)
    } catch (thrown) {
      logger.warn({ txid: key.txid, err: toError(thrown) }, 'the coordinators did not answer an inquiry; trying again')
    } finally {
      this.#asking -= 1
      const waitMs = Math.min(options.askMaxMs, this.#firstMs(schedule.phase) * 2 ** Math.min(schedule.asks++, 8))
      schedule.askMs = clock.monotonicMs() + waitMs
    }
  }

  /**
   * P5: `settle` aborts an unknown transaction. A branch without a vote must not do that while its transaction may be
   * running.
   */
  async #inquire(branch: OpenBranchState, isDue: boolean): Promise<Reply> {
    const { coordinators, clusterId, options } = this.#parts
    const { txid } = branch.key
    const settle = hasPromised(branch)
    const reply = await coordinators.inquire({ clusterId, txid, settle }, options.answerMs)
    const isUnknown = reply.kind === 'outcome' && reply.outcome.kind === 'unknown'
    if (settle || !isUnknown || !(isDue || branch.phase === 'voted')) return reply
    return coordinators.inquire({ clusterId, txid, settle: true }, options.answerMs)
  }
}

/** Whether the branch voted to commit, or may have. */
function hasPromised({ phase, vote }: OpenBranchState): boolean {
  return phase === 'voted' && vote !== 'abort'
}

/** Undefined if there is no decision yet. */
function decisionOf(reply: Reply): Decision | undefined {
  if (reply.kind === 'refused') return undefined
  switch (reply.outcome.kind) {
    case 'committed':
      return 'commit'
    case 'aborted':
    // Ended long ago. If it had committed, every branch would have committed too, so nothing is left to discard.
    case 'forgotten':
      return 'abort'
    default:
      return undefined
  }
}
