import { assert } from '../../base/index.ts'
import type { AbortReason, Outcome } from '../../protocol/transaction.ts'

/**
 * Every abort reason. Its index is its number in log entries (command-codec.ts) and outcome words, so only append: a
 * reason that moves changes the meaning of old logs.
 */
export const ABORT_REASONS = [
  'votedAbort',
  'deadline',
  'requested',
  'presumed',
  'unreachable',
] as const satisfies readonly AbortReason[]

/** The one outcome without details. Shared, so that a million commits create no objects. */
export const COMMITTED: Outcome = { kind: 'committed' }

const COMMITTED_WORD = 1
/** The word of an abort is this plus the reason's number, with the participant's number above the low byte. */
const ABORTED_WORD = 2
const NAME_SHIFT = 8
/**
 * How a list of witness rows begins. No participant's name can be confused with one, because no participant causes a
 * commit.
 */
const WITNESSES = /^\d+ /

/**
 * The maximum number of names that finished transactions may refer to. Beyond it the reason is kept and the name is
 * dropped.
 */
export const NAMES_MAX = 1023
/** Longer names are not kept. Together with NAMES_MAX this limits the memory that untrusted names can take. */
export const NAME_UNITS_MAX = 128

/**
 * Packs an outcome into one 32-bit word: a finished transaction must not cost an object.
 *
 * ```
 *  31            8 7        0
 * +---------------+----------+
 * | name          | outcome  |   outcome: 0 none (an empty slot), 1 committed, 2 + n aborted for reason n
 * +---------------+----------+   name: 0 none, n the n-th name ever packed: the participant that caused the abort,
 *                                or the witness rows of a commit (witnessed.ts; since 0.3.0)
 * ```
 *
 * The numbering follows the order of commands, so equal logs give equal words; a snapshot must carry the names.
 */
export class OutcomeWords {
  readonly #names: string[] = []
  readonly #numbers = new Map<string, number>()

  /** The names that words refer to, in the order of their numbers. */
  get names(): readonly string[] {
    return this.#names
  }

  /**
   * Gives the next number to `name`. Returns false when no valid state has it there: it is too long, a duplicate, or
   * one too many.
   */
  restoreName(name: string): boolean {
    if (name.length > NAME_UNITS_MAX || this.#numbers.has(name) || this.#names.length === NAMES_MAX) return false
    this.#names.push(name)
    this.#numbers.set(name, this.#names.length)
    return true
  }

  /** Whether `pack` could have given this word. */
  has(word: number): boolean {
    if (word >>> NAME_SHIFT > this.#names.length) return false
    const reason = (word & 0xff) - ABORTED_WORD
    if (reason >= 0) return reason < ABORT_REASONS.length
    return word === COMMITTED_WORD || ((word & 0xff) === COMMITTED_WORD && WITNESSES.test(this.nameIn(word)!))
  }

  /** @param witnesses the list of a commit's witness rows, if it left some */
  pack(outcome: Outcome, witnesses?: string): number {
    if (outcome.kind === 'committed') return COMMITTED_WORD | (this.#numberOf(witnesses) << NAME_SHIFT)
    const reason = ABORT_REASONS.indexOf(outcome.reason)
    assert(reason >= 0, 'every abort reason has a number')
    return (ABORTED_WORD + reason) | (this.#numberOf(outcome.participant) << NAME_SHIFT)
  }

  unpack(word: number): Outcome {
    const low = word & 0xff
    if (low === COMMITTED_WORD) return COMMITTED
    const reason = ABORT_REASONS[low - ABORTED_WORD]
    assert(reason !== undefined, 'the reason of an outcome word exists')
    return { kind: 'aborted', reason, participant: this.nameIn(word) }
  }

  nameIn(word: number): string | undefined {
    // Number 0 has no name: index -1 gives undefined.
    return this.#names[(word >>> NAME_SHIFT) - 1]
  }

  #numberOf(name: string | undefined): number {
    if (name === undefined || name.length > NAME_UNITS_MAX) return 0
    const known = this.#numbers.get(name)
    if (known !== undefined) return known
    if (this.#names.length === NAMES_MAX) return 0
    this.#names.push(name)
    this.#numbers.set(name, this.#names.length)
    return this.#names.length
  }
}
