import { sleep, toError } from '../../base/index.ts'
import { type Applier, SnapshotStream } from '../decision-log/index.ts'
import type { EtcdClient } from './client/client.ts'
import { failedWith } from './client/grpc-error.ts'
import type { Operation } from './client/messages.ts'
import { type FencedLeadership, LeadershipOverError } from './fenced-leadership.ts'
import type { Keys } from './keys.ts'
import type { EtcdLogOptions } from './options.ts'
import { hasOtherApplications } from './other-applications.ts'
import type { SnapshotManifest } from './values.ts'

/** One transaction deletes the batches of at most this many entries, because etcd does nothing else meanwhile. */
const DELETED_ENTRIES_MAX = 5_000
/** A new snapshot is worthwhile when the log since the last one has at least this fraction of the last one's size. */
const LOG_TO_SNAPSHOT_RATIO_MIN = 0.5
/** The pause after a snapshot failed. */
const RETRY_MS = 10_000

const COMPACT_ITSELF =
  'Without compaction the store fills up, so start etcd with --auto-compaction-retention and set log.compact to false (docs/operating/etcd.md)'

/** The newest snapshot, and the revision at which it was completed. */
export interface NewestSnapshot {
  readonly manifest: SnapshotManifest
  readonly revision: number
}

/** The batches that are in etcd now, with their sizes, which determine when a snapshot is due. */
export class LiveBatches {
  #batches: { readonly lastIndex: number; readonly bytes: number }[] = []
  #bytes = 0

  get count(): number {
    return this.#batches.length
  }

  get bytes(): number {
    return this.#bytes
  }

  add(lastIndex: number, bytes: number): void {
    this.#batches.push({ lastIndex, bytes })
    this.#bytes += bytes
  }

  /** The batches up to this entry were deleted. */
  dropUpTo(index: number): void {
    const first = this.#batches.findIndex(({ lastIndex }) => lastIndex > index)
    const dropped = this.#batches.splice(0, first === -1 ? this.#batches.length : first)
    for (const { bytes } of dropped) this.#bytes -= bytes
  }
}

interface SnapshotTakerParts extends EtcdLogOptions {
  readonly leadership: FencedLeadership
  readonly client: EtcdClient
  readonly keys: Keys
  readonly applier: Applier
  readonly live: LiveBatches
  readonly newest: NewestSnapshot | undefined
}

/**
 * Keeps the store small while this coordinator leads: writes the ledger into etcd, deletes the log before it, and
 * compacts etcd's history before the previous snapshot.
 *
 * The pieces are written first. The snapshot takes effect when its manifest is written. The next snapshot removes
 * whatever a crash leaves behind before or after that.
 */
export class EtcdSnapshotTaker {
  readonly #parts: SnapshotTakerParts
  #newest: NewestSnapshot | undefined
  #attempts = 0
  #isRunning = false

  constructor(parts: SnapshotTakerParts) {
    this.#parts = parts
    this.#newest = parts.newest
  }

  get newest(): SnapshotManifest | undefined {
    return this.#newest?.manifest
  }

  /** Called when entries were applied: takes a snapshot if it is due. */
  check(): void {
    const { live, snapshotBytes, snapshotBatches, leadership } = this.#parts
    if (this.#isRunning || leadership.isOver) return
    if (live.bytes < snapshotBytes && live.count < snapshotBatches) return
    if (live.bytes < (this.#newest?.manifest.bytes ?? 0) * LOG_TO_SNAPSHOT_RATIO_MIN) return
    const before = this.#newest
    this.#isRunning = true
    void this.#take()
      .catch((error: unknown) => this.#failed(error))
      .finally(() => {
        this.#isRunning = false
        // The next snapshot may have become due meanwhile, and an idle log would not trigger another check.
        if (this.#newest !== before) this.check()
      })
  }

  async #take(): Promise<void> {
    const { clock, logger, live, leadership, keys } = this.#parts
    const startedAtMs = clock.monotonicMs()
    const manifest = await this.#writePieces()
    const previous = this.#newest
    const revision = await leadership.replace(keys.snapshot, previous?.revision ?? 0, JSON.stringify(manifest))
    this.#newest = { manifest, revision }
    await this.#removeBefore(manifest, previous?.manifest.index ?? 0)
    live.dropUpTo(manifest.index)
    if (previous !== undefined) await this.#compact(previous.revision)
    const durationMs = Math.round(clock.monotonicMs() - startedAtMs)
    logger.info({ ...manifest, durationMs }, 'wrote a snapshot into etcd')
  }

  async #writePieces(): Promise<SnapshotManifest> {
    const { applier, keys, leadership } = this.#parts
    const stream = new SnapshotStream(applier.freeze(), this.#parts)
    const { position, takenAtMs } = stream.header
    // A piece whose answer was lost may be written late, so it must not belong to a later attempt too.
    const name = `${position.index}-${leadership.term}-${++this.#attempts}`
    let pieces = 0
    let bytes = 0
    try {
      for (let piece = await stream.next(); piece !== undefined; piece = await stream.next()) {
        const key = keys.piece(name, pieces)
        await leadership.write([{ kind: 'put', key, value: piece }])
        pieces++
        bytes += piece.length
      }
    } finally {
      await stream.close()
    }
    return { name, ...position, pieces, bytes, takenAtMs }
  }

  /** Deletes the log before a snapshot, and all other snapshots. Idempotent. */
  async #removeBefore({ name, index }: SnapshotManifest, previousIndex: number): Promise<void> {
    const { leadership, keys } = this.#parts
    const remove = (key: string, end: string): Operation => ({ kind: 'delete', key, end })
    for (let at = previousIndex; at < index; at += DELETED_ENTRIES_MAX) {
      const end = keys.batch(Math.min(at + DELETED_ENTRIES_MAX, index) + 1)
      await leadership.write([remove(keys.batch(0), end)])
    }
    const { key, end } = keys.allPieces
    const kept = keys.pieces(name)
    await leadership.write([remove(key, kept.key), remove(kept.end, end)])
  }

  async #compact(revision: number): Promise<void> {
    const { client, keys, compacts, logger } = this.#parts
    if (!compacts) return
    try {
      if (!(await hasOtherApplications(client, keys))) return await client.compact(revision)
      logger.warn(
        { revision },
        `etcd did not compact its history, because other applications use it. ${COMPACT_ITSELF}`,
      )
    } catch (error) {
      // Another program has already compacted beyond this revision.
      if (failedWith(error, 'noRevision')) return
      const advice = failedWith(error, 'denied')
        ? `That needs the role root. ${COMPACT_ITSELF}`
        : 'The next snapshot tries again'
      logger.warn({ err: error, revision }, `etcd did not compact its history: ${toError(error).message}. ${advice}`)
    }
  }

  async #failed(error: unknown): Promise<void> {
    if (error instanceof LeadershipOverError) return
    const { logger, clock } = this.#parts
    logger.warn({ err: error }, `no snapshot could be written into etcd, so the log grows: ${toError(error).message}`)
    await sleep(clock, RETRY_MS)
  }
}
