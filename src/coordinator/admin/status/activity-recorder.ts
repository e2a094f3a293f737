import type { Clock, Timer, Txid } from '../../../base/index.ts'
import type { Outcome } from '../../../protocol/index.ts'
import type { ActivityHistory, ActivitySample, TermStart } from '../../admin-api/index.ts'
import type { Coordinator, CoordinatorObserver } from '../../commit/index.ts'
import type { ResolverStatus } from '../../resolver/index.ts'
import { BUCKETS, bucketOf, percentile } from './latency-buckets.ts'

const SAMPLE_MS = 1_000
/** An hour. */
const SAMPLES_MAX = 3_600
const TERMS_MAX = 200

/** Records the data of the console's charts while this coordinator leads. A decision costs two increments. */
export class ActivityRecorder implements CoordinatorObserver {
  readonly #clock: Clock
  readonly #oldestInDoubtMs: () => number | null
  readonly #samples: ActivitySample[] = []
  readonly #terms: TermStart[] = []
  readonly #durations: number[] = Array(BUCKETS).fill(0)
  #committed = 0
  #aborted = 0
  #timer: Timer | undefined

  constructor(clock: Clock, oldestInDoubtMs: () => number | null) {
    this.#clock = clock
    this.#oldestInDoubtMs = oldestInDoubtMs
  }

  leading(term: number): void {
    this.close()
    keep(this.#terms, { term, atMs: Math.round(this.#clock.wallMs()) }, TERMS_MAX)
    this.#schedule()
  }

  following(): void {
    if (this.#timer !== undefined) this.#sample()
    this.close()
  }

  decided(_: Txid, { kind }: Outcome, durationMs: number | undefined): void {
    if (kind === 'committed') this.#committed++
    else this.#aborted++
    if (durationMs !== undefined) this.#durations[bucketOf(durationMs)]!++
  }

  /** The samples after `afterMs`, and every remembered term. */
  history(afterMs: number): ActivityHistory {
    const known = this.#samples.findLastIndex(([endMs]) => endMs <= afterMs)
    return { samples: this.#samples.slice(known + 1), terms: this.#terms }
  }

  close(): void {
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer)
    this.#timer = undefined
  }

  /** Samples end on whole seconds, so that timers do not drift and each second has one. */
  #schedule(): void {
    const delayMs = SAMPLE_MS - (this.#clock.wallMs() % SAMPLE_MS)
    // A timer may fire a millisecond early.
    this.#timer = this.#clock.after(delayMs < 10 ? delayMs + SAMPLE_MS : delayMs, () => {
      this.#sample()
      this.#schedule()
    })
  }

  #sample(): void {
    const quantile = (share: number): number | null => {
      const ms = percentile(this.#durations, share)
      return ms === undefined ? null : Number(ms.toPrecision(3))
    }
    const [endMs, oldestMs] = [Math.round(this.#clock.wallMs()), this.#oldestInDoubtMs()]
    keep(this.#samples, [endMs, this.#committed, this.#aborted, quantile(0.5), quantile(0.99), oldestMs], SAMPLES_MAX)
    this.#committed = 0
    this.#aborted = 0
    this.#durations.fill(0)
  }
}

/** Younger branches that a scan finds have usually ended long before the next scan. */
const LEFT_BEHIND_MS = 1_000
const SCANNED_MAX = 100

/**
 * The age of the oldest branch in doubt that the leader knows of without asking a database. It is 0 if there is none,
 * and null if there may be one in a database that can't be read.
 */
export function oldestInDoubtMs(
  coordinator: Pick<Coordinator, 'overdue' | 'undecidedSinceMs'>,
  resolver: ResolverStatus,
  nowMs: number,
): number | null {
  const [first] = coordinator.overdue(nowMs, SCANNED_MAX)
  const scanned = resolver.resources.map(({ oldestMs = 0, scanAgeMs = 0 }) =>
    oldestMs - scanAgeMs < LEFT_BEHIND_MS ? 0 : oldestMs,
  )
  // While the log accepts nothing, no scan ends either.
  const undecidedMs = nowMs - (coordinator.undecidedSinceMs ?? nowMs)
  const known = [first === undefined ? 0 : nowMs - first[0].sinceMs, undecidedMs < LEFT_BEHIND_MS ? 0 : undecidedMs]
  const oldestMs = Math.round(Math.max(...known, ...scanned))
  const isUnknown = resolver.resources.some(
    ({ inDoubtCount, error }) => inDoubtCount === undefined && error !== undefined,
  )
  return oldestMs === 0 && isUnknown ? null : oldestMs
}

function keep<Item>(items: Item[], item: Item, lengthMax: number): void {
  if (items.push(item) > lengthMax) items.shift()
}
