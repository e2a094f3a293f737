import type { Checker } from './checker.ts'

/** A participant's vote, which is final. */
export type GivenVote = 'commit' | 'readOnly' | 'abort'

interface Attempts {
  /** The number of commit requests that were sent. */
  sent: number
  /** The number of them that a coordinator refused for good, without any effect. */
  refused: number
}

/**
 * Checks the votes of participants and the requests of applications:
 *
 * - unanimity: a transaction commits only if some commit request named branches that all voted `commit` or `readOnly`;
 * - P4: a participant never changes its vote;
 * - P2: a transaction is committed with only one set of branches;
 * - refused: a request that a coordinator refused with "nothing was done" has no effect.
 */
export class VoteChecks {
  readonly #checker: Checker
  /** The sets of branches that commit requests named, by transaction. */
  readonly #requested = new Map<string, (readonly string[])[]>()
  readonly #votes = new Map<string, GivenVote>()
  readonly #attempts = new Map<string, Attempts>()
  readonly #committed = new Map<string, readonly string[]>()

  constructor(checker: Checker) {
    this.#checker = checker
  }

  /** A client sends a commit request. @param branches participant and branch, as one name each */
  requested(txid: string, branches: readonly string[]): void {
    const sets = this.#requested.get(txid)
    if (sets === undefined) this.#requested.set(txid, [branches])
    else if (!sets.some((set) => isSame(set, branches))) sets.push(branches)
    this.#attemptsOf(txid).sent += 1
  }

  /** A coordinator has finally refused one commit request. */
  refused(txid: string): void {
    this.#attemptsOf(txid).refused += 1
  }

  voted(txid: string, branch: string, vote: GivenVote): void {
    const key = `${txid}/${branch}`
    const before = this.#votes.get(key)
    if (before !== undefined && before !== vote) {
      this.#checker.fail('P4', `${branch} of ${txid} voted "${before}" and now "${vote}"`)
    }
    this.#votes.set(key, vote)
  }

  /**
   * An application was told that the transaction is committed. @param branches the branches in its request, if it was a
   * commit request
   */
  committed(txid: string, branches?: readonly string[]): void {
    if (branches !== undefined) this.#checkSet(txid, branches)
    const sets = this.#requested.get(txid) ?? []
    const isUnanimous = sets.some((branches) => branches.every((branch) => this.#saysYes(txid, branch)))
    if (!isUnanimous) {
      const said = sets.map((set) =>
        set.map((branch) => `${branch}: ${this.#votes.get(`${txid}/${branch}`)}`).join(', '),
      )
      this.#checker.fail('unanimity', `${txid} is committed and its votes are ${said.join(' or ') || 'none'}`)
    }
    const { sent, refused } = this.#attemptsOf(txid)
    if (sent === refused) {
      this.#checker.fail('refused', `${txid} is committed although each of its ${sent} requests was refused for good`)
    }
  }

  /** The branches with which an application was told that the transaction is committed. */
  committedSet(txid: string): readonly string[] {
    return this.#committed.get(txid) ?? []
  }

  #checkSet(txid: string, branches: readonly string[]): void {
    const before = this.#committed.get(txid)
    if (before === undefined) this.#committed.set(txid, branches)
    else if (!isSame(before, branches)) {
      this.#checker.fail('P2', `${txid} is committed with ${before.join(', ')} and also with ${branches.join(', ')}`)
    }
  }

  #saysYes(txid: string, branch: string): boolean {
    const vote = this.#votes.get(`${txid}/${branch}`)
    return vote === 'commit' || vote === 'readOnly'
  }

  #attemptsOf(txid: string): Attempts {
    return this.#attempts.getOrInsertComputed(txid, () => ({ sent: 0, refused: 0 }))
  }
}

function isSame(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((branch) => b.includes(branch))
}
