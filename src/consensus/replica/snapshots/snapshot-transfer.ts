import { crc32 } from 'node:zlib'
import { assert, type NodeId } from '../../../base/index.ts'
import type { InstallSnapshot, InstallSnapshotResponse, Term } from '../../../protocol/index.ts'
import type { DiskFile } from '../../../wal/index.ts'
import type { StoredSnapshot } from './snapshot-store.ts'

/** Limit of unacknowledged chunks. */
const CHUNKS_IN_FLIGHT_MAX = 4
/** How many times a receiver may discard its data before the transfer is given up. */
const RESTARTS_MAX = 3
/** After this many offset queries without progress, the transfer is given up. Raft requests another one later. */
const ROUNDS_MAX = 40

export interface TransferOptions {
  readonly snapshot: StoredSnapshot
  readonly file: DiskFile
  readonly from: NodeId
  readonly to: NodeId
  readonly term: Term
  readonly chunkBytes: number
  readonly send: (message: InstallSnapshot) => void
  /** A read failed. */
  readonly onError: (error: unknown) => void
}

/**
 * The transfer of one snapshot to one follower. Acknowledgements set the pace, so a slow follower delays only itself,
 * and only a few chunks are in memory. The file is sent verbatim, so a transfer can continue at any offset.
 */
export class SnapshotTransfer {
  readonly snapshot: StoredSnapshot
  readonly #options: TransferOptions
  #sentBytes = 0
  #acknowledgedBytes = 0
  /** True while the receiver has not answered where to continue. No data is sent meanwhile. */
  #asking = true
  #reading = false
  #ended = false
  #restarts = 0
  /** The calls of `watch` since the receiver last made progress; -1 directly after progress. */
  #silentRounds = 0

  constructor(options: TransferOptions) {
    this.#options = options
    this.snapshot = options.snapshot
  }

  /** True when the receiver has discarded its data too often. */
  get isFutile(): boolean {
    return this.#restarts > RESTARTS_MAX
  }

  get acknowledgedBytes(): number {
    return this.#acknowledgedBytes
  }

  /** Asks the receiver where to begin or continue: at the start, and after each silence. */
  ask(): void {
    this.#asking = true
    this.#send(0, Buffer.alloc(0))
  }

  /** Called regularly: asks again if the receiver made no progress since the last call. @returns false to give up */
  watch(): boolean {
    this.#silentRounds++
    if (this.#silentRounds > ROUNDS_MAX) return false
    if (this.#silentRounds > 0) this.ask()
    return true
  }

  /** Whether an answer belongs to this transfer. */
  isAbout({ snapshot, snapshotId, term }: InstallSnapshotResponse): boolean {
    const { position } = this.snapshot.header
    const isSame = snapshot.index === position.index && snapshot.term === position.term
    return isSame && snapshotId === this.snapshot.snapshotId && term === this.#options.term
  }

  /** The receiver has stored everything up to this offset. */
  acknowledge(receivedBytes: number): void {
    if (receivedBytes > this.snapshot.fileBytes) return
    if (receivedBytes > this.#acknowledgedBytes) this.#silentRounds = -1
    // Answers arrive in the order of the chunks, so a lower number means that the receiver discarded its data.
    if (receivedBytes < this.#acknowledgedBytes) this.#restarts++
    const isBack = receivedBytes < this.#acknowledgedBytes || receivedBytes > this.#sentBytes
    this.#acknowledgedBytes = receivedBytes
    if (this.#asking || isBack) this.#sentBytes = receivedBytes
    this.#asking = false
    void this.#pump()
  }

  /** Ends the transfer. */
  async end(): Promise<void> {
    if (this.#ended) return
    this.#ended = true
    await this.#options.file.close().catch(() => undefined)
  }

  async #pump(): Promise<void> {
    if (this.#reading) return
    this.#reading = true
    try {
      while (!this.#ended && !this.#asking && this.#hasWindow) await this.#sendNext()
    } catch (error) {
      if (!this.#ended) this.#options.onError(error)
    } finally {
      this.#reading = false
    }
  }

  get #hasWindow(): boolean {
    const { chunkBytes, snapshot } = this.#options
    const inFlight = this.#sentBytes - this.#acknowledgedBytes
    return this.#sentBytes < snapshot.fileBytes && inFlight < CHUNKS_IN_FLIGHT_MAX * chunkBytes
  }

  async #sendNext(): Promise<void> {
    const { file, chunkBytes, snapshot } = this.#options
    const offset = this.#sentBytes
    const data = Buffer.allocUnsafeSlow(Math.min(chunkBytes, snapshot.fileBytes - offset))
    const read = await file.read(data, offset)
    assert(read === data.length, 'a snapshot file keeps its size')
    // An answer with another offset may have arrived during the read.
    if (this.#ended || this.#asking || this.#sentBytes !== offset) return
    this.#sentBytes += read
    this.#send(offset, data)
  }

  #send(offset: number, data: Buffer): void {
    const { from, to, term, snapshot } = this.#options
    this.#options.send({
      kind: 'installSnapshot',
      from,
      to,
      term,
      snapshot: snapshot.header.position,
      snapshotId: snapshot.snapshotId,
      totalBytes: snapshot.fileBytes,
      offset,
      data,
      checksum: crc32(data),
    })
  }
}
