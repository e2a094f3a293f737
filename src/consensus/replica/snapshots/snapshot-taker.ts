import { hit, type Timer, toError } from '../../../base/index.ts'
import type { LogIndex } from '../../../protocol/index.ts'
import { isOutOfSpace } from '../../../wal/index.ts'
import type { Applier, FrozenAt, SnapshotHeader } from '../../decision-log/index.ts'
import { FreezeFailedError } from '../../decision-log/index.ts'
import type { NodeContext } from '../node-context.ts'
import type { ReplicaTuning } from '../options.ts'
import type { RaftStorage } from '../storage/raft-storage.ts'
import type { StoredSnapshot } from './snapshot-store.ts'

/** The pause before another attempt when the disk was full, or the state could not be frozen. */
const RETRY_MS = 10_000
/** A new snapshot is worthwhile when the log since the last one has at least this fraction of the last one's size. */
const LOG_TO_SNAPSHOT_RATIO_MIN = 0.5

export interface SnapshotTakerOptions extends Pick<NodeContext, 'clock' | 'logger' | 'onFatal'> {
  readonly storage: RaftStorage
  readonly applier: Applier
  readonly tuning: Pick<ReplicaTuning, 'snapshotBytes' | 'snapshotEntries'>
  /** For the header; its other fields come from the applier. */
  readonly clusterId: SnapshotHeader['clusterId']
  /** A new snapshot is durable. */
  readonly onTaken: (snapshot: StoredSnapshot) => Promise<void>
}

/**
 * Takes snapshots in the background, one at a time, when the log since the last one has grown enough. This limits the
 * log that a restart must replay and the disk must hold.
 */
export class SnapshotTaker {
  readonly #options: SnapshotTakerOptions
  /** The applier's totals when the last snapshot was taken or installed. */
  #bytesBefore = 0
  #indexBefore: LogIndex
  #running: Promise<void> | undefined
  #wanted = false
  #retry: Timer | undefined
  #stopped = false
  #abort: (() => void) | undefined

  constructor(options: SnapshotTakerOptions) {
    this.#options = options
    this.#indexBefore = options.applier.appliedIndex
  }

  /** Called when entries were applied: takes a snapshot if it is due. Cheap enough to be called often. */
  check(): void {
    if (this.#running !== undefined || this.#retry !== undefined || this.#stopped || !this.#isDue()) return
    const indexBefore = this.#indexBefore
    this.#running = this.#take().finally(() => {
      this.#running = undefined
      // The next snapshot may have become due meanwhile, and an idle log would not trigger another check.
      if (this.#indexBefore > indexBefore) this.check()
    })
  }

  /** Takes a new snapshot, because the newest one is unusable. */
  takeSoon(): void {
    this.#wanted = true
    this.check()
  }

  /** A snapshot from the leader was installed. */
  noteInstalled(): void {
    this.#bytesBefore = this.#options.applier.appliedBytes
    this.#indexBefore = this.#options.applier.appliedIndex
    this.#wanted = false
  }

  /** Stops; resolves when the work in progress has ended. */
  async stop(): Promise<void> {
    this.#stopped = true
    this.#abort?.()
    if (this.#retry !== undefined) this.#options.clock.cancel(this.#retry)
    await this.#running
  }

  #isDue(): boolean {
    const { applier, tuning, storage } = this.#options
    // A node that starts from a snapshot treats the snapshot's members as confirmed
    // (consensus/raft/membership/configuration-in-force.ts).
    if (!applier.isConfirmed || applier.isReplacing) return false
    if (this.#wanted) return true
    const entries = applier.appliedIndex - this.#indexBefore
    const bytes = applier.appliedBytes - this.#bytesBefore
    if (bytes < tuning.snapshotBytes && entries < tuning.snapshotEntries) return false
    return bytes >= (storage.snapshots.newest?.fileBytes ?? 0) * LOG_TO_SNAPSHOT_RATIO_MIN
  }

  async #take(): Promise<void> {
    const { applier, logger, clock } = this.#options
    const { appliedBytes } = applier
    const startedAtMs = clock.monotonicMs()
    try {
      hit('raft.snapshot.before-write')
      const frozen = applier.freeze()
      const snapshot = await this.#write(frozen)
      this.#bytesBefore = appliedBytes
      this.#indexBefore = frozen.position.index
      this.#wanted = false
      const durationMs = Math.round(clock.monotonicMs() - startedAtMs)
      logger.info({ ...frozen.position, bytes: snapshot.fileBytes, durationMs }, 'took a snapshot')
      if (!this.#stopped) await this.#options.onTaken(snapshot)
    } catch (error) {
      this.#failed(error)
    }
  }

  async #write({ position, configuration, state }: FrozenAt): Promise<StoredSnapshot> {
    const { storage, clusterId, clock } = this.#options
    const header = { clusterId, position, configuration, takenAtMs: clock.wallMs() }
    const stopped = new Promise<never>((_, reject) => {
      this.#abort = () => reject(new Error('the node stops'))
    })
    stopped.catch(() => undefined)
    // The log must not end before the snapshot, so that the two are consistent after a restart.
    const ready = () => Promise.race([storage.flushed(), stopped])
    const next = (): Uint8Array | undefined => {
      if (this.#stopped) throw new Error('the node stops')
      return state.next()
    }
    try {
      return await storage.snapshots.take(header, { next }, ready)
    } finally {
      this.#abort = undefined
      state.close()
    }
  }

  #failed(error: unknown): void {
    if (this.#stopped) return
    const { clock, logger, onFatal } = this.#options
    if (error instanceof FreezeFailedError)
      logger.error({ err: error.cause }, `the log cannot be compacted, and grows on disk: ${error.message}`)
    else if (isOutOfSpace(error))
      logger.warn({ err: error }, 'no room for a snapshot, so the log cannot be compacted; free some space on the disk')
    else return onFatal(toError(error))
    this.#retry = clock.after(RETRY_MS, () => {
      this.#retry = undefined
      this.check()
    })
  }
}
