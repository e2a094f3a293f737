import { type Clock, hit, type Logger, type TraceContext, toError, waitAtMost } from '../../base/index.ts'
import { type TracedStep, traceStep } from '../../client/index.ts'
import type { CastVote, Decision } from '../../protocol/index.ts'
import type { BranchKey } from './branch-key.ts'
import { type BranchEnd, type LocalParticipant, VOTE_OF } from './local-participant.ts'
import type { EndpointOptions } from './options.ts'
import { type OnResult, SingleFlight } from './single-flight.ts'

/** The answer to a decision: it is carried out, or how the branch had ended before (`none`: that is unknown). */
export type DecisionAnswer = 'done' | 'committed' | 'aborted' | 'none'

/** Why a branch did not end as decided. `lost`: its vote to commit is missing. */
export type Contradiction = Exclude<BranchEnd, 'readOnly'> | 'lost'

const ENDED = 'the branch had already ended otherwise than decided, so the decision was not carried out'
const SHOWN =
  'concordat in-doubt shows the branch to operators. Check whether a database was restored, or failed over to a replica that lacked the branch'

/** The error that is logged for each contradiction. */
export const CONTRADICTIONS: Readonly<Record<Contradiction, string>> = {
  committed: ENDED,
  aborted: ENDED,
  unknown: `the transaction committed, but there is no record of this branch here: its work is lost, or was committed and forgotten. ${SHOWN}`,
  lost: `the transaction committed, but the branch’s vote is missing in the journal, which can’t have forgotten it yet. Nothing was changed. ${SHOWN}`,
}

export interface ParticipantEndpointParts {
  readonly participant: LocalParticipant
  readonly clock: Clock
  readonly logger: Logger
  readonly options: Pick<EndpointOptions, 'closeMs'>
}

/**
 * Receives PREPARE and decisions for a participant, over a connection or behind HTTP, and replies when the
 * LocalParticipant has carried them out.
 *
 * 1. P4: a vote, and the acknowledgement of a decision, are sent only after the participant has them on disk.
 * 2. While a branch is voting or ending, a repeated message waits for the same answer.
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
    const { participant } = this.#parts
    const answer = (cast: CastVote | undefined): void => {
      if (cast === undefined) reply(undefined)
      else send(participant.points.vote, branch, () => reply(cast))
    }
    const vote = () => this.#guard(branch, participant.vote(branch, limitMs))
    this.#votes.ask(branch.gid, asker, answer, traced('prepare', branch, trace, vote))
  }

  /** Handles a decision, from a message or an inquiry. See `LocalParticipant.decide` for `isForgotten`. */
  decide(
    branch: BranchKey,
    decision: Decision,
    asker: object,
    reply: OnResult<DecisionAnswer>,
    isForgotten = false,
    trace?: TraceContext,
  ): void {
    const { participant, logger } = this.#parts
    const answer = (end: BranchEnd | 'lost' | undefined): void => {
      if (end === undefined) return reply(undefined)
      if (isForgotten || end === 'readOnly' || (end !== 'lost' && VOTE_OF[end] === decision)) {
        return send(participant.points.ack, branch, () => reply('done'))
      }
      logger.error({ gid: branch.gid, end }, CONTRADICTIONS[end])
      reply(end === 'committed' || end === 'aborted' ? end : 'none')
    }
    const end = () => this.#guard(branch, participant.decide(branch, decision, isForgotten))
    this.#ends.ask(branch.gid, asker, answer, traced(decision === 'commit' ? 'commit' : 'rollback', branch, trace, end))
  }

  /** Forgets an asker that does not wait for its reply any longer. */
  withdraw({ gid }: BranchKey, asker: object): void {
    this.#votes.withdraw(gid, asker)
    this.#ends.withdraw(gid, asker)
  }

  /** Waits for votes and decisions in progress. */
  async drain(): Promise<void> {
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

function send([before, sent]: LocalParticipant['points']['vote'], { txid }: BranchKey, reply: () => void): void {
  hit(before, txid)
  reply()
  hit(sent, txid)
}
