import type { Clock, Txid } from '../../../base/index.ts'
import type { Outcome } from '../../../protocol/index.ts'
import type { DecisionRates } from '../../admin-api/index.ts'
import type { CoordinatorObserver } from '../../commit/index.ts'
import { BUCKETS, bucketOf, percentile } from './latency-buckets.ts'

const SLOT_MS = 10_000
const SLOTS = 6

interface Slot {
  readonly number: number
  committed: number
  aborted: number
  readonly durations: Uint32Array
}

/** Counts decisions in slots of ten seconds. */
export class RecentDecisions implements CoordinatorObserver {
  readonly #clock: Clock
  #slots: Slot[] = []
  #sinceMs: number

  constructor(clock: Clock) {
    this.#clock = clock
    this.#sinceMs = clock.monotonicMs()
  }

  leading(): void {
    this.#slots = []
    this.#sinceMs = this.#clock.monotonicMs()
  }

  decided(_: Txid, { kind }: Outcome, durationMs: number | undefined): void {
    const slot = this.#slotAt(Math.floor(this.#clock.monotonicMs() / SLOT_MS))
    if (kind === 'committed') slot.committed++
    else slot.aborted++
    if (durationMs !== undefined) slot.durations[bucketOf(durationMs)]!++
  }

  rates(): DecisionRates {
    const nowMs = this.#clock.monotonicMs()
    const oldest = Math.floor(nowMs / SLOT_MS) - SLOTS + 1
    const slots = this.#slots.filter(({ number }) => number >= oldest)
    const seconds = Math.max(1, (nowMs - Math.max(this.#sinceMs, oldest * SLOT_MS)) / 1_000)
    const sum = (select: (slot: Slot) => number): number => slots.reduce((total, slot) => total + select(slot), 0)
    const aborted = sum((slot) => slot.aborted)
    const all = aborted + sum((slot) => slot.committed)
    const counts = Array.from({ length: BUCKETS }, (_, at) => sum((slot) => slot.durations[at] ?? 0))
    return { perSecond: all / seconds, abortedShare: all === 0 ? 0 : aborted / all, p99Ms: percentile(counts, 0.99) }
  }

  #slotAt(number: number): Slot {
    const last = this.#slots.at(-1)
    if (last?.number === number) return last
    const slot = { number, committed: 0, aborted: 0, durations: new Uint32Array(BUCKETS) }
    this.#slots = [...this.#slots.slice(1 - SLOTS), slot]
    return slot
  }
}
