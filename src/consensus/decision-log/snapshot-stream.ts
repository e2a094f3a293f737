import { type Clock, type ClusterId, toError } from '../../base/index.ts'
import type { FrozenAt } from './applier.ts'
import type { FrozenState } from './decision-log.ts'
import type { SnapshotHeader } from './snapshot-format.ts'
import { encodeSnapshot } from './snapshot-writer.ts'
import { TimeSlicer } from './time-slicer.ts'

interface SnapshotStreamOptions {
  readonly clusterId: ClusterId
  readonly clock: Clock
  readonly later?: ((task: () => void) => void) | undefined
}

/** The bytes of a new snapshot, produced as the reader takes them. Nothing is written to this node's disk. */
export class SnapshotStream {
  readonly header: SnapshotHeader
  readonly #state: FrozenState
  readonly #pieces: AsyncGenerator<Buffer, undefined>
  /** A generator that has failed reports a normal end from then on, which would look like a complete snapshot. */
  #failure: Error | undefined
  #closing: Promise<void> | undefined

  constructor({ state, ...at }: FrozenAt, { clusterId, clock, later = setImmediate }: SnapshotStreamOptions) {
    this.header = { clusterId, ...at, takenAtMs: clock.wallMs() }
    this.#state = state
    this.#pieces = encodeSnapshot(this.header, state, new TimeSlicer(clock, later))
  }

  /** The next bytes, at most a few hundred KiB; undefined after the last ones. Calls must not overlap. */
  async next(): Promise<Buffer | undefined> {
    if (this.#failure !== undefined) throw this.#failure
    try {
      return (await this.#pieces.next()).value
    } catch (error) {
      this.#failure = toError(error)
      throw error
    }
  }

  /** Ends the stream and frees the frozen state. May be called at any time, and must be called after the last bytes. */
  close(): Promise<void> {
    this.#failure ??= new Error('the stream was closed')
    this.#closing ??= this.#pieces.return(undefined).then(() => this.#state.close())
    return this.#closing
  }
}
