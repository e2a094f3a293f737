import { type BranchId, type Clock, type Txid, txidTimeMs } from '../base/index.ts'
import { Durations, REQUEST_SECONDS } from '../server/index.ts'
import type { BranchRecord, Vote } from '../txn/index.ts'

/** Transactions in one generation. Some are never acknowledged, so the generation before the last is dropped. */
const GENERATION_MAX = 20_000
/** In place of a time: the branch is not in doubt. */
const UNVOTED = -1
const ENDED = -2

interface Timed {
  readonly branches: readonly BranchRecord[]
  readonly requestedMs: number
  /** For each branch: when its vote to commit was known. */
  readonly votedMs: number[]
}

/** Measures decisions, votes, and how long each branch is in doubt. It runs for every transaction of the leader. */
export class TransactionDurations {
  readonly decisions = new Durations()
  readonly votes = new Durations()
  readonly inDoubt = new Durations([...REQUEST_SECONDS.slice(1), 60, 300, 1_800])
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>
  readonly #labelOf: (participant: string) => string
  #open = new Map<Txid, Timed>()
  #older = new Map<Txid, Timed>()

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>, labelOf: (participant: string) => string) {
    this.#clock = clock
    this.#labelOf = labelOf
  }

  clear(): void {
    this.#open.clear()
    this.#older.clear()
  }

  requested(txid: Txid, branches: readonly BranchRecord[]): void {
    if (this.#open.has(txid)) return
    if (this.#open.size >= GENERATION_MAX) [this.#older, this.#open] = [this.#open, new Map()]
    const requestedMs = this.#clock.monotonicMs()
    const votedMs = branches.map(({ vote }) => (vote === 'commit' ? requestedMs : vote === undefined ? UNVOTED : ENDED))
    this.#open.set(txid, { branches, requestedMs, votedMs })
  }

  voted(txid: Txid, branch: BranchId, vote: Vote): void {
    const timed = this.#find(txid)
    const at = timed?.branches.findIndex((each) => each.branch === branch) ?? -1
    if (timed?.votedMs[at] !== UNVOTED) return
    const nowMs = this.#clock.monotonicMs()
    timed.votedMs[at] = vote === 'commit' ? nowMs : ENDED
    this.votes.add(this.#labelOf(timed.branches[at]!.participant), nowMs - timed.requestedMs)
  }

  decided(txid: Txid, durationMs: number): void {
    const isGathered = this.#find(txid)?.branches.some(({ vote }) => vote === undefined)
    this.decisions.add(isGathered ? 'gathered' : 'sent', durationMs)
  }

  acknowledged(txid: Txid, ended: readonly BranchId[]): void {
    const timed = this.#find(txid)
    if (timed === undefined) return
    const { branches, votedMs } = timed
    const nowMs = this.#clock.monotonicMs()
    for (let at = 0; at < branches.length; at++) {
      const { branch, participant } = branches[at]!
      if (!ended.includes(branch)) continue
      if (votedMs[at]! >= 0) this.inDoubt.add(this.#labelOf(participant), nowMs - votedMs[at]!)
      votedMs[at] = ENDED
    }
    if (votedMs.every((ms) => ms === ENDED)) this.#open.delete(txid)
  }

  /** This leader may never have seen the vote of a dead application's branch. The txid tells when its work began. */
  recovered(txid: Txid, branch: BranchId, participant: string): void {
    if (this.#find(txid) !== undefined) this.acknowledged(txid, [branch])
    else this.inDoubt.add(this.#labelOf(participant), Math.max(0, this.#clock.wallMs() - txidTimeMs(txid)))
  }

  #find(txid: Txid): Timed | undefined {
    return this.#open.get(txid) ?? this.#older.get(txid)
  }
}
