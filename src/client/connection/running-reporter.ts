import { type Clock, Sampler, type Txid } from '../../base/index.ts'
import type { CoordinatorClient } from '../../protocol/index.ts'
import { RUNNING_MAX } from '../../protocol/wire/index.ts'

export interface RunningReporterParts {
  readonly coordinators: Pick<CoordinatorClient, 'running'>
  readonly clock: Clock
  /** The running transactions, oldest first. */
  readonly running: { readonly size: number; keys(): Iterable<Txid> }
}

/** The interval between reports. The coordinators wait for at least a second before they presume a prepared branch aborted. */
const LOOK_MS = 100

/**
 * Reports the running transactions to the coordinators, so that they don't take a slow PREPARE for a branch of a dead application.
 * It reports a transaction only when two checks found it running, so short ones cost nothing. Start it when a transaction
 * begins: it stops when none runs.
 */
export class RunningReporter extends Sampler {
  readonly #parts: RunningReporterParts
  #seen: ReadonlySet<Txid> = new Set()
  #reported: readonly Txid[] = []

  constructor(parts: RunningReporterParts) {
    super(parts.clock, LOOK_MS)
    this.#parts = parts
  }

  sample(): void {
    const { running, coordinators } = this.#parts
    const now = [...running.keys()]
    const long = now.filter((txid) => this.#seen.has(txid)).slice(0, RUNNING_MAX)
    this.#seen = new Set(now)
    if (long.length !== this.#reported.length || long.some((txid, at) => txid !== this.#reported[at]))
      coordinators.running?.(long)
    this.#reported = long
    if (running.size === 0) this.stop()
  }
}
