import { type Clock, Sampler } from '../../base/index.ts'
import type { KvEngine } from '../../databases/kv/index.ts'
import type { TransactionWait } from '../../protocol/index.ts'
import { WAITS_MAX } from '../../protocol/wire/index.ts'

export interface WaitReporterParts {
  readonly kv: Pick<KvEngine, 'lockWaits'>
  readonly coordinators: { lockWaits(waits: readonly TransactionWait[]): void }
  readonly clock: Clock
}

/** The interval between reports, and the shortest wait that is reported. */
const REPORT_MS = 100
/** Limit of reported blockers per wait; the others follow when these have ended. */
const BLOCKERS_MAX = 64

/**
 * Reports lock waits to the coordinators. The participant detects deadlocks among its own locks, but only the
 * coordinators can detect one that also involves a database.
 */
export class WaitReporter extends Sampler {
  readonly #parts: WaitReporterParts
  /** The last report had waits, so an empty report must follow when they are over. */
  #hasReported = false

  constructor(parts: WaitReporterParts) {
    super(parts.clock, REPORT_MS)
    this.#parts = parts
  }

  sample(): void {
    const waits = this.#parts.kv.lockWaits(REPORT_MS).slice(0, WAITS_MAX)
    if (waits.length === 0 && !this.#hasReported) return
    this.#hasReported = waits.length > 0
    this.#parts.coordinators.lockWaits(
      waits.map(({ blockers, ...wait }) => ({ ...wait, blockers: blockers.slice(0, BLOCKERS_MAX) })),
    )
  }
}
