import { assert, type Clock, packed, RecentMap, type Txid } from '../../../base/index.ts'
import type { Rule, Violation } from '../constraints/index.ts'
import { findViolation, uniqueChanges } from '../constraints/index.ts'
import type { KvBranch } from './branch.ts'
import type { CommittedData } from './committed-data.ts'
import type { DurableLog } from './durable-log.ts'
import { uniqueKey } from './keys.ts'
import type { OpenBranches } from './open-branches.ts'
import type { KeyChange, KvRefusalReason, PreparedRow } from './records.ts'
import { rowBytes } from './records.ts'
import { type AbortVote, abortVote, type KvVote, voteAfter } from './vote.ts'

/** Limit of remembered read-only votes, which answer a repeated PREPARE. */
const READ_ONLY_MAX = 10_000

export interface VotingOptions {
  readonly log: DurableLog
  readonly branches: OpenBranches
  readonly rules: readonly Rule[]
  readonly branchBytesMax: number
  readonly clock: Clock
}

/** The vote of a branch, with its effects or the reason. */
export type Evaluation =
  | { readonly kind: 'commit'; readonly effects: readonly KeyChange[] }
  | { readonly kind: 'readOnly' }
  | { readonly kind: 'abort'; readonly reason: KvRefusalReason; readonly why: string | undefined }

/** Whether an open branch can commit. */
export type Evaluated =
  /** It can commit. The branch is closed, and the caller must write this row now. */
  { readonly kind: 'row'; readonly row: PreparedRow } | { readonly kind: 'readOnly' } | AbortVote

/** Phase one: decides which branches can commit, and makes their votes durable. */
export class Voting {
  readonly #options: VotingOptions
  /** Votes that are being written to disk. */
  readonly #writing = new Map<Txid, Promise<void>>()
  readonly #readOnly = new RecentMap<Txid, true>(READ_ONLY_MAX)

  constructor(options: VotingOptions) {
    this.#options = options
  }

  /** Whether the vote is still being written to disk. */
  isWriting(txid: Txid): boolean {
    return this.#writing.has(txid)
  }

  hasVotedReadOnly(txid: Txid): boolean {
    return this.#readOnly.has(txid)
  }

  /** Forgets a read-only vote, because the transaction was aborted. */
  forgetReadOnly(txid: Txid): void {
    this.#readOnly.delete(txid)
  }

  /** The vote of a branch that has voted or ended; undefined if it can still vote. */
  known(txid: Txid): Promise<KvVote> | undefined {
    const { log, branches } = this.#options
    if (log.state.inDoubt.has(txid)) return this.#voted(txid)
    if (this.#readOnly.has(txid)) return Promise.resolve({ kind: 'readOnly' })
    if (branches.get(txid) !== undefined) return undefined
    const outcome = log.state.outcomeOf(txid)
    return outcome === undefined ? undefined : log.durable().then(() => voteAfter(txid, outcome))
  }

  /** Makes an open branch vote. Resolves when the vote is on disk. */
  vote(txid: Txid): Promise<KvVote> {
    const evaluated = this.evaluate(txid)
    if (evaluated.kind !== 'row') return Promise.resolve(evaluated)
    const writing = this.#options.log.append({ kind: 'prepared', row: evaluated.row })
    writing.catch(() => undefined)
    this.#writing.set(txid, writing)
    return this.#voted(txid)
  }

  /** Decides whether an open branch can commit, and closes it. */
  evaluate(txid: Txid): Evaluated {
    const { log, branches, rules, branchBytesMax, clock } = this.#options
    const branch = branches.get(txid)
    if (branch === undefined) return this.#refuse(txid, 'unknown')
    const evaluation = evaluate(branch, rules, log.data)
    if (evaluation.kind === 'abort') return this.#refuse(txid, evaluation.reason, evaluation.why)
    if (evaluation.kind === 'readOnly') return this.#endReadOnly(txid)
    const preparedAtMs = Math.max(0, Math.floor(clock.wallMs()))
    const { effects } = evaluation
    const row = { txid, branch: branch.branch, preparedAtMs, locks: branches.locks.locksOf(txid), effects }
    if (rowBytes(row) > branchBytesMax) return this.#refuse(txid, 'tooLarge')
    if (log.spaceLow) {
      branches.drop(txid, 'was rolled back because the disk is full')
      return abortVote(txid, 'diskFull')
    }
    branches.hold(txid)
    return { kind: 'row', row }
  }

  /** Waits until the vote is on disk, and returns it. */
  async #voted(txid: Txid): Promise<KvVote> {
    const { state } = this.#options.log
    await this.#writing.get(txid)
    this.#writing.delete(txid)
    if (state.inDoubt.has(txid)) return { kind: 'commit' }
    const outcome = state.outcomeOf(txid)
    assert(outcome !== undefined, 'what is no longer in doubt has an outcome')
    return voteAfter(txid, outcome)
  }

  #endReadOnly(txid: Txid): Evaluated {
    this.#options.branches.drop(txid, 'has voted readOnly')
    this.#readOnly.set(txid, true)
    return { kind: 'readOnly' }
  }

  /**
   * Rolls the branch back and remembers that. Need not wait for the disk: a participant that forgets the branch votes
   * abort again.
   */
  #refuse(txid: Txid, reason: KvRefusalReason, why?: string): AbortVote {
    const { log, branches } = this.#options
    branches.drop(txid, 'was rolled back')
    log.append({ kind: 'refused', txid, reason }).catch(() => undefined)
    return abortVote(txid, reason, why)
  }
}

/** Checks a branch against the rules. It must still have all its locks. */
export function evaluate(branch: KvBranch, rules: readonly Rule[], data: CommittedData): Evaluation {
  if (branch.poisonedBy !== undefined) return { kind: 'abort', reason: 'poisoned', why: branch.poisonedBy.message }
  if (branch.isBusy) return { kind: 'abort', reason: 'busy', why: undefined }
  const proposal = branch.proposal()
  const violation: Violation | undefined = findViolation(rules, proposal, (prefix, value) =>
    data.get(uniqueKey(prefix, value))?.toString('utf8'),
  )
  if (violation !== undefined) return { kind: 'abort', reason: violation.reason, why: violation.message }
  if (proposal.writes.length === 0) return { kind: 'readOnly' }
  const effects = new Map<string, Buffer | undefined>(branch.writes())
  // Index entries are written like other keys, so they are also recovered after a crash.
  const { removed, added } = uniqueChanges(rules, proposal.writes)
  for (const { prefix, value } of removed) effects.set(uniqueKey(prefix, value), undefined)
  for (const { prefix, value, key } of added) effects.set(uniqueKey(prefix, value), Buffer.from(key, 'utf8'))
  return { kind: 'commit', effects: withOwnMemory(effects) }
}

/** Copies the values out of Node's shared buffer pool, because they stay in memory until the next checkpoint. */
function withOwnMemory(effects: ReadonlyMap<string, Buffer | undefined>): readonly KeyChange[] {
  const values = packed([...effects.values()].filter((value) => value !== undefined))
  let at = 0
  return [...effects].map(([key, value]) => ({ key, value: value === undefined ? undefined : values[at++] }))
}
