import type { Clock } from '../../base/index.ts'

/** How long background work may occupy the event loop without a pause. */
const SLICE_MS = 2
/** The same limit in pieces of work, for simulated clocks that do not advance during the work. */
const SLICE_PIECES = 16

/** Divides long work into slices, so that heartbeats and requests are handled in between. */
export class TimeSlicer {
  readonly #clock: Clock
  readonly #later: (task: () => void) => void
  #endsAtMs = 0
  #piecesLeft = 0

  /** @param later runs a task later in the event loop, after I/O had its turn */
  constructor(clock: Clock, later: (task: () => void) => void) {
    this.#clock = clock
    this.#later = later
  }

  /** Call this after each piece of work. Resolves at once, or in a later turn when the slice is over. */
  async pause(): Promise<void> {
    this.#piecesLeft--
    if (this.#piecesLeft > 0 && this.#clock.monotonicMs() < this.#endsAtMs) return
    await new Promise<void>((resolve) => this.#later(resolve))
    this.#endsAtMs = this.#clock.monotonicMs() + SLICE_MS
    this.#piecesLeft = SLICE_PIECES
  }
}
