import type { Checker } from './checker.ts'

/** An answer that a client can get about a transaction. */
export type Heard = 'committed' | 'aborted' | 'unknown' | 'preparing' | 'forgotten'

/** One answer to a client. */
export interface GivenAnswer {
  /** The process that got it, for the trace. */
  readonly by: string
  readonly heard: Heard
  /** When the client asked. The answer must agree only with answers given before that. */
  readonly askedMs: number
}

interface Told {
  readonly outcome: 'committed' | 'aborted'
  readonly by: string
  readonly atMs: number
}

/**
 * Checks that all answers about a transaction agree:
 *
 * - P2, P8: if one process was told "committed", no process is told "aborted", in any order.
 * - P8: a question asked after a final answer gets the same final answer, so outcomes are linearizable. Only
 *   "forgotten" may follow, for a very old transaction.
 * - P3: "committed" is told only of a transaction that an application asked to commit.
 */
export class AnswerChecks {
  /** False with several logs, because another log answers "unknown". */
  isLinearizable = true
  readonly #checker: Checker
  readonly #told = new Map<string, Told>()
  readonly #asked = new Set<string>()

  constructor(checker: Checker) {
    this.#checker = checker
  }

  /** An application asks to commit the transaction. */
  wantsCommit(txid: string): void {
    this.#asked.add(txid)
  }

  /** The final answer that a client got, if any. */
  finalOf(txid: string): 'committed' | 'aborted' | undefined {
    return this.#told.get(txid)?.outcome
  }

  heard(txid: string, { by, heard, askedMs }: GivenAnswer): void {
    const told = this.#told.get(txid)
    if (heard === 'committed' || heard === 'aborted') {
      if (heard === 'committed' && !this.#asked.has(txid)) {
        this.#checker.fail('P3', `${by} heard "committed" of ${txid}, and no application wanted to commit it`)
      }
      if (told === undefined) this.#told.set(txid, { outcome: heard, by, atMs: this.#checker.nowMs })
      else if (told.outcome !== heard) {
        this.#checker.fail('P8', `${by} heard "${heard}" of ${txid}; ${told.by} had heard "${told.outcome}"`)
      }
      return
    }
    if (this.isLinearizable && told !== undefined && heard !== 'forgotten' && askedMs > told.atMs) {
      this.#checker.fail(
        'linearizable',
        `${by} asked about ${txid} at ${askedMs} ms and heard "${heard}"; ${told.by} had heard "${told.outcome}" at ${told.atMs} ms`,
      )
    }
  }

  /** Every transaction with a final answer. */
  finals(): Iterable<readonly [txid: string, outcome: 'committed' | 'aborted']> {
    return [...this.#told].map(([txid, { outcome }]) => [txid, outcome] as const)
  }
}
