import type { Checker } from './checker.ts'

/** How a branch ended in its database. */
export type Ended = 'committed' | 'aborted'

/** `empty`: prepared without writes, so its loss does not matter. */
type Phase = 'prepared' | 'empty' | Ended

/**
 * Checks every branch that was ever prepared in a database, from the database's own reports:
 *
 * - P1: no transaction has one branch committed and another rolled back.
 * - P1: a branch of a joined call (an execution) is committed only if the commit request lists it. Any other is a stray,
 *   which must be rolled back whatever the outcome of its transaction.
 * - P3: a prepared branch is committed only if an application asked to commit its transaction.
 * - P4: a branch votes "commit" only when it is prepared.
 *
 * P4 also forbids losing a prepared branch. That needs no check of its own: a lost branch never ends, so it stays in
 * `open()`, and the run fails by P6, P7 or liveness. Key-value stores don't report here. A commit of a branch that a store
 * has lost is never acknowledged (liveness), or its effects are missing (`EffectChecks`). The mutants
 * `*-loses-prepared-branches` show this.
 *
 * An administrator may end a branch by hand, but that must be reported (P1): see `Oracle.checkForced`.
 */
export class BranchChecks {
  readonly #checker: Checker
  readonly #asked = new Set<string>()
  readonly #open = new Map<string, { readonly txid: string; readonly where: string }>()
  readonly #forced = new Map<string, { readonly where: string; readonly how: Ended }>()
  readonly #contradicted = new Set<string>()
  /** The executions that no commit request has listed so far. */
  readonly #strays = new Set<string>()
  readonly #byTxid = new Map<string, Map<string, Phase>>()

  constructor(checker: Checker) {
    this.#checker = checker
  }

  /** An application asks the coordinators to commit the transaction. @param executions those that its request lists */
  askedToCommit(txid: string, executions: readonly string[] = []): void {
    this.#asked.add(txid)
    for (const where of executions) this.#strays.delete(`${where} of ${txid}`)
  }

  isStray(txid: string, where: string): boolean {
    return this.#strays.has(`${where} of ${txid}`)
  }

  /** How many strays were rolled back although another branch of their transaction has committed. */
  straysBesideCommits(): number {
    const committed = this.#byTxid.entries().filter(([txid]) => this.endOf(txid) === 'committed')
    return committed
      .flatMap(([txid, branches]) => branches.keys().filter((where) => this.isStray(txid, where)))
      .toArray().length
  }

  /**
   * The client asks to commit the transaction with other branches than before, which is the client's mistake. One of
   * the requests wins, and branches that only the other one named may end either way. See `Oracle.checkContradicted`.
   */
  contradict(txid: string): void {
    this.#contradicted.add(txid)
  }

  /** The transactions with contradicting commit requests. */
  contradicted(): Iterable<string> {
    return this.#contradicted
  }

  /** How one branch ended; undefined when it has not ended, or was never prepared. */
  endOfBranch(txid: string, where: string): Ended | undefined {
    const phase = this.#byTxid.get(txid)?.get(where)
    return phase === 'committed' || phase === 'aborted' ? phase : undefined
  }

  /** The database has prepared the branch. @param where database and branch */
  prepared(txid: string, where: string, isExecution = false): void {
    const branches = this.#of(txid)
    const before = branches.get(where)
    if (before !== undefined) this.#checker.fail('P4', `${where} of ${txid} is prepared again; it was ${before}`)
    branches.set(where, 'prepared')
    this.#open.set(`${where} of ${txid}`, { txid, where })
    if (isExecution) this.#strays.add(`${where} of ${txid}`)
  }

  /** A prepared branch without writes has disappeared. */
  emptied(txid: string, where: string): void {
    this.#of(txid).set(where, 'empty')
    this.#open.delete(`${where} of ${txid}`)
  }

  /** The database has ended a prepared branch. */
  ended(txid: string, where: string, how: Ended): void {
    const branches = this.#of(txid)
    const before = branches.get(where)
    if (before !== 'prepared') {
      this.#checker.fail('P4', `${where} of ${txid} is ${how} and was ${before ?? 'never prepared'}`)
    }
    branches.set(where, how)
    this.#open.delete(`${where} of ${txid}`)
    if (this.#forced.has(txid)) return
    if (this.isStray(txid, where)) {
      if (how === 'committed')
        this.#checker.fail('P1', `${where} of ${txid} is committed, and no commit request lists it`)
      return
    }
    if (how === 'committed' && !this.#asked.has(txid)) {
      this.#checker.fail('P3', `${where} of ${txid} is committed, and no application had asked to commit it`)
    }
    if (this.#contradicted.has(txid)) return
    for (const [other, phase] of branches) {
      if (phase === 'prepared' || phase === 'empty' || phase === how || this.isStray(txid, other)) continue
      this.#checker.fail('P1', `${where} of ${txid} is ${how} and ${other} is ${phase}`)
    }
  }

  /**
   * An administrator is about to end a prepared branch by hand. From now on the transaction's atomicity is not checked.
   */
  force(txid: string, where: string, how: Ended): void {
    this.#forced.set(txid, { where, how })
  }

  /** Whether the ends of its branches are not checked: see `force` and `contradict`. */
  isExcused(txid: string): boolean {
    return this.#forced.has(txid) || this.#contradicted.has(txid)
  }

  isForced(txid: string): boolean {
    return this.#forced.has(txid)
  }

  /** The branches that administrators ended, one for each transaction. */
  forced(): Iterable<readonly [txid: string, { readonly where: string; readonly how: Ended }]> {
    return this.#forced
  }

  /**
   * A client reports the vote "commit" for the branch. The branch may have ended meanwhile, if it was prepared before
   * or is aborted.
   */
  votedCommit(txid: string, where: string): void {
    if (this.#byTxid.get(txid)?.has(where) !== true) {
      this.#checker.fail('P4', `${where} of ${txid} votes "commit" and was never prepared`)
    }
  }

  /** The prepared branches, as text. */
  open(): readonly string[] {
    return [...this.#open.values()].map(({ txid, where }) => `${where} of ${txid}`)
  }

  /** The prepared branches, as objects. */
  openOnes(): Iterable<{ readonly txid: string; readonly where: string }> {
    return this.#open.values()
  }

  /** How the prepared branches of a transaction ended, except for strays; undefined when none has ended. */
  endOf(txid: string): Ended | undefined {
    for (const [where, phase] of this.#byTxid.get(txid) ?? []) {
      if ((phase === 'committed' || phase === 'aborted') && !this.isStray(txid, where)) return phase
    }
    return undefined
  }

  #of(txid: string): Map<string, Phase> {
    return this.#byTxid.getOrInsertComputed(txid, () => new Map())
  }
}
