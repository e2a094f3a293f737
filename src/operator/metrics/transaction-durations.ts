import { type BranchId, type Clock, RecentMap, type Txid } from '../../base/index.ts'
import type { BranchRecord } from '../../protocol/index.ts'
import { Durations, REQUEST_SECONDS } from '../http-thread/index.ts'

/** A request that is refused, or repeated after its decision, stays until it is the oldest. */
const GATHERING_MAX = 20_000

const lacksVote = ({ vote }: BranchRecord): boolean => vote === undefined

/** Measures decisions and votes. It keeps nothing for a transaction whose votes came with its request. */
export class TransactionDurations {
  readonly decisions = new Durations()
  readonly votes = new Durations()
  readonly inDoubt = new Durations([...REQUEST_SECONDS.slice(1), 60, 300, 1_800])
  readonly #gathering = new RecentMap<Txid, { readonly missing: BranchRecord[]; readonly sinceMs: number }>(
    GATHERING_MAX,
  )
  readonly #clock: Clock
  readonly #labelOf: (participant: string) => string

  constructor(clock: Clock, labelOf: (participant: string) => string) {
    this.#clock = clock
    this.#labelOf = labelOf
  }

  clear(): void {
    this.#gathering.clear()
  }

  requested(txid: Txid, branches: readonly BranchRecord[]): void {
    if (!branches.some(lacksVote) || this.#gathering.has(txid)) return
    this.#gathering.set(txid, { missing: branches.filter(lacksVote), sinceMs: this.#clock.monotonicMs() })
  }

  voted(txid: Txid, branch: BranchId): void {
    const { missing = [], sinceMs = 0 } = this.#gathering.get(txid) ?? {}
    const at = missing.findIndex((each) => each.branch === branch)
    if (at < 0) return
    const [voter] = missing.splice(at, 1)
    this.votes.add(this.#labelOf(voter!.participant), this.#clock.monotonicMs() - sinceMs)
  }

  decided(txid: Txid, durationMs: number): void {
    const isGathered = this.#gathering.size > 0 && this.#gathering.delete(txid)
    this.decisions.add(isGathered ? 'gathered' : 'sent', durationMs)
  }
}
