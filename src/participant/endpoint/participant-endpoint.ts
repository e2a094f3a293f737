import { type Clock, hit, type Logger, type TraceContext, toError, waitAtMost } from '../../base/index.ts'
import { type TracedStep, traceStep } from '../../client/index.ts'
import type { Decision } from '../../protocol/index.ts'
import type { BranchKey } from './branch-key.ts'
import { CONTRADICTIONS } from './contradictions.ts'
import { type BranchEnd, type CastVote, type Holder, VOTE_OF } from './local-participant.ts'
import type { EndpointOptions } from './options.ts'
import { type OnResult, SingleFlight } from './single-flight.ts'

/** The answer to a decision: it is carried out, or how the branch had ended before (`none`: that is unknown). */
export type DecisionAnswer = 'done' | 'committed' | 'aborted' | 'none'

export interface ParticipantEndpointParts {
  readonly holder: Holder
  readonly clock: Clock
  readonly logger: Logger
  readonly options: Pick<EndpointOptions, 'closeMs'>
}

/**
 * Takes PREPARE and decisions for a participant, over a connection or behind HTTP, and replies when its holder has
 * carried them out.
 *
 * 1. P4: a vote, and the acknowledgement of a decision, leave only after the holder has them on disk.
 * 2. While the holder votes or decides about a branch, a repeated message waits for the same answer.
 */
export class ParticipantEndpoint {
  readonly #parts: ParticipantEndpointParts
  readonly #votes = new SingleFlight<CastVote>()
  readonly #ends = new SingleFlight<BranchEnd | 'lost'>()

  constructor(parts: ParticipantEndpointParts) {
    this.#parts = parts
  }

  /**
   * Handles PREPARE.
   *
   * @param limitMs how long the coordinator waits for the vote
   * @param asker see SingleFlight
   * @param trace the coordinator's span
   */
  prepare(branch: BranchKey, limitMs: number, asker: object, reply: OnResult<CastVote>, trace?: TraceContext): void {
    const { holder } = this.#parts
    const answer = (cast: CastVote | undefined): void => {
      if (cast === undefined) reply(undefined)
      else send(holder.points.vote, branch, () => reply(cast))
    }
    const vote = () => this.#guard(branch, holder.vote(branch, limitMs))
    this.#votes.ask(branch.gid, asker, answer, traced('prepare', branch, trace, vote))
  }

  /** Handles a decision, from a message or an inquiry. See `Holder.decide` for `isForgotten`. */
  decide(
    branch: BranchKey,
    decision: Decision,
    asker: object,
    reply: OnResult<DecisionAnswer>,
    isForgotten = false,
    trace?: TraceContext,
  ): void {
    const { holder, logger } = this.#parts
    const answer = (end: BranchEnd | 'lost' | undefined): void => {
      if (end === undefined) return reply(undefined)
      if (isForgotten || end === 'readOnly' || (end !== 'lost' && VOTE_OF[end] === decision)) {
        return send(holder.points.ack, branch, () => reply('done'))
      }
      logger.error({ gid: branch.gid, end }, CONTRADICTIONS[end])
      reply(end === 'committed' || end === 'aborted' ? end : 'none')
    }
    const end = () => this.#guard(branch, holder.decide(branch, decision, isForgotten))
    this.#ends.ask(branch.gid, asker, answer, traced(decision === 'commit' ? 'commit' : 'rollback', branch, trace, end))
  }

  /** Forgets an asker that does not wait for its reply any longer. */
  withdraw({ gid }: BranchKey, asker: object): void {
    this.#votes.withdraw(gid, asker)
    this.#ends.withdraw(gid, asker)
  }

  /** Waits for votes and decisions under way. */
  async settled(): Promise<void> {
    const { clock, options } = this.#parts
    const idle = Promise.all([this.#votes.idle(), this.#ends.idle()])
    await waitAtMost(clock, options.closeMs, idle)
  }

  async #guard<T>({ gid }: BranchKey, work: Promise<T>): Promise<T | undefined> {
    try {
      return await work
    } catch (thrown) {
      // Its journal, log or data has failed or is closed. `failed` reports that.
      this.#parts.logger.error({ gid, err: toError(thrown) }, 'a message of the coordinators could not be processed')
      return undefined
    }
  }
}

function traced<T>(step: TracedStep, { txid }: BranchKey, trace: TraceContext | undefined, work: () => Promise<T>) {
  if (trace === undefined) return work
  return () => traceStep({ name: `concordat.${step}`, attributes: { 'concordat.txid': txid }, ...trace }, work)
}

function send([before, sent]: Holder['points']['vote'], { txid }: BranchKey, reply: () => void): void {
  hit(before, txid)
  reply()
  hit(sent, txid)
}
