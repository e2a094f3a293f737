import { Prng, resendDelayMs, sleep, toError } from '../../base/index.ts'
import { checkEager, mayRunAgain } from '../../client/index.ts'
import { escapeIn, UnsafeCallError, warnOnce } from '../../databases/sql/index.ts'
import { type CastVote, type Decision, ESCAPED, ESCAPED_VOTE, type Vote, voteToAbort } from '../../protocol/index.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'
import type { BranchEnd } from '../endpoint/local-participant.ts'
import { JournalOverError, type RecordedVote } from './journal.ts'
import type { BranchManagerParts } from './options.ts'

/**
 * Calls the service's handlers with limited concurrency. `prepare` has its own limit, so it never waits for decisions.
 */
export class HandlerCalls {
  readonly #parts: BranchManagerParts
  readonly #prng: Prng
  readonly #voting: ConcurrencyLimit
  readonly #ending: ConcurrencyLimit
  #isStopped = false

  constructor(parts: BranchManagerParts) {
    this.#parts = parts
    this.#prng = new Prng(parts.seed)
    this.#voting = new ConcurrencyLimit(parts)
    this.#ending = new ConcurrencyLimit(parts)
  }

  /** Stops all retries. */
  stop(): void {
    this.#isStopped = true
  }

  /**
   * Gets the service's vote and writes it to the journal. Retries for up to `limitMs` if the journal fails temporarily.
   *
   * @param isAbortOnly its work failed, so it votes abort
   * @param isWanted whether the vote is still needed
   * @returns undefined without a vote
   * @throws JournalOverError
   */
  async vote(
    key: BranchKey,
    limitMs: number,
    isAbortOnly: boolean,
    isWanted: () => boolean,
  ): Promise<(RecordedVote & CastVote) | undefined> {
    const { clock, journal, logger } = this.#parts
    const endMs = clock.monotonicMs() + limitMs
    let cast: CastVote | undefined
    const ask = async (sql: unknown): Promise<Vote> => {
      cast = isAbortOnly ? voteToAbort(false) : await this.#voting.inside(() => this.#askVote(key, sql))
      return cast.vote
    }
    for (let attempt = 0; ; attempt++) {
      const leftMs = endMs - clock.monotonicMs()
      if (leftMs <= 0 || this.#isStopped || !isWanted()) return undefined
      try {
        const recorded = await this.#voting.around(() => journal.vote(key, leftMs, ask, isWanted))
        // Another instance may have recorded a different vote.
        if (recorded?.vote !== 'abort') return recorded
        return { ...recorded, evidence: recorded.hasEscaped ? ESCAPED : cast?.evidence }
      } catch (thrown) {
        if (thrown instanceof JournalOverError) throw thrown
        logger.warn({ gid: key.gid, err: toError(thrown) }, 'a vote could not be written to the journal; trying again')
      }
      await sleep(clock, this.#retryMs(attempt))
    }
  }

  /**
   * Carries out a decision, with retries until it succeeds. Undefined if it was stopped first.
   *
   * @param isForgotten see LocalParticipant.decide
   * @throws JournalOverError
   */
  async outcome(key: BranchKey, decision: Decision, isForgotten: boolean): Promise<BranchEnd | 'lost' | undefined> {
    for (let attempt = 0; ; attempt++) {
      const end = await this.#ending.around(() => this.#try(key, decision, isForgotten))
      if (end !== undefined) return end
      await sleep(this.#parts.clock, this.#retryMs(attempt))
      if (this.#isStopped) return undefined
    }
  }

  async #askVote(key: BranchKey, sql: unknown): Promise<CastVote> {
    const { handlers, logger } = this.#parts
    try {
      const answer: unknown = await handlers.prepare(key, sql)
      if (answer === undefined) return { vote: 'commit' }
      if (answer === 'readOnly') return { vote: 'readOnly' }
      // Anything else votes abort, because `return false` must not count as a vote to commit.
      logger.error(
        { gid: key.gid, answer },
        'prepare returned an invalid value, so the branch votes abort; return nothing or "readOnly"',
      )
      return voteToAbort(false)
    } catch (thrown) {
      logger.info({ gid: key.gid, err: toError(thrown) }, 'prepare threw an error, so the branch votes abort')
      return escapeIn(thrown) === undefined ? voteToAbort(mayRunAgain(thrown)) : ESCAPED_VOTE
    }
  }

  async #try(key: BranchKey, decision: Decision, isForgotten: boolean): Promise<BranchEnd | 'lost' | undefined> {
    const { handlers, journal, logger } = this.#parts
    try {
      return await journal.end(key, decision, async (sql) => {
        const result: unknown = await this.#ending.inside(async () =>
          checkEager<unknown>(`the handler ${decision}`, await handlers[decision](key, sql)),
        )
        if (decision === 'commit') return result === 'unknown' ? 'unknown' : 'committed'
        // Another instance may have committed it, which only a shared journal would know.
        return isForgotten && !journal.isShared ? 'unknown' : 'aborted'
      })
    } catch (thrown) {
      if (thrown instanceof JournalOverError) throw thrown
      // No retry can fix it, and no caller receives it.
      if (thrown instanceof UnsafeCallError) warnOnce(thrown.message)
      logger.warn({ gid: key.gid, decision, err: toError(thrown) }, 'a decision could not be carried out; trying again')
      return undefined
    }
  }

  #retryMs(attempt: number): number {
    const { retryMinMs: resendMinMs, retryMaxMs: resendMaxMs } = this.#parts.options
    return resendDelayMs(attempt, this.#prng, { resendMinMs, resendMaxMs })
  }
}

/**
 * Limits handlers only, so that many journal entries can share one write of the log. With a shared journal it limits
 * the whole local transaction, because that holds a session of the pool.
 */
class ConcurrencyLimit {
  readonly #isShared: boolean
  #free: number
  /** In the order of arrival. */
  readonly #waiting: (() => void)[] = []

  constructor({ journal, options }: BranchManagerParts) {
    this.#free = options.concurrency
    this.#isShared = journal.isShared
  }

  around<T>(work: () => Promise<T>): Promise<T> {
    return this.#isShared ? this.#inTurn(work) : work()
  }

  inside<T>(work: () => Promise<T>): Promise<T> {
    return this.#isShared ? work() : this.#inTurn(work)
  }

  async #inTurn<T>(work: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free -= 1
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      return await work()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#free += 1
      else next()
    }
  }
}
