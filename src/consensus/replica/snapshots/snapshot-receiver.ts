import { crc32 } from 'node:zlib'
import { toError } from '../../../base/index.ts'
import type { InstallSnapshot } from '../../../protocol/index.ts'
import { isOutOfSpace } from '../../../wal/index.ts'
import type { NodeContext } from '../node-context.ts'
import { IncomingSnapshot } from './incoming-snapshot.ts'
import type { SnapshotStore } from './snapshot-store.ts'

/**
 * Limit of the chunks that wait for the disk. Further chunks are dropped, and sent again. The sender's window is
 * smaller.
 */
const WAITING_BYTES_MAX = 8 * 1024 * 1024

export interface SnapshotReceiverOptions extends Pick<NodeContext, 'logger' | 'enqueue' | 'onFatal'> {
  readonly store: SnapshotStore
  /** Resolves when everything written to the log so far is durable. */
  readonly flushed: () => Promise<void>
}

/**
 * Stores the chunks of the leader's snapshot, one after the other. The stored part survives a broken connection and a
 * restart of this node, and another leader may continue the same snapshot.
 */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions
  #incoming: IncomingSnapshot | undefined
  #running: Promise<void> = Promise.resolve()
  #waitingBytes = 0
  #stopped = false

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options
  }

  /** Stores one chunk; answers with `chunkStored`. */
  store(message: InstallSnapshot): void {
    if (this.#stopped || this.#waitingBytes + message.data.length > WAITING_BYTES_MAX) return
    this.#waitingBytes += message.data.length
    this.#running = this.#running.then(async () => {
      this.#waitingBytes -= message.data.length
      if (!this.#stopped) await this.#storeChunk(message).catch((error: unknown) => this.#failed(error))
    })
  }

  /** Stops; resolves when the work in progress has ended. The stored part is kept. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#running
    await this.#incoming?.draft.close()
  }

  async #storeChunk(message: InstallSnapshot): Promise<void> {
    const { store } = this.#options
    const { newest } = store
    // Already complete and durable: it arrived earlier, or a crash prevented its installation.
    const isHere = newest?.snapshotId === message.snapshotId && newest.header.position.index === message.snapshot.index
    if (isHere) return this.#answer(message, message.totalBytes, true)
    const incoming = await this.#incomingOf(message)
    if (this.#isNext(message, incoming)) await incoming.append(message.data)
    if (incoming.fault !== undefined) return this.#discard(message, incoming, incoming.fault)
    if (incoming.draft.length < message.totalBytes) return this.#answer(message, incoming.draft.length, false)
    await this.#complete(message, incoming)
  }

  /**
   * False for a chunk that must not be stored: an earlier one was lost, it is a duplicate, or it was damaged in
   * transit. The answer then says where to continue.
   */
  #isNext({ data, offset, checksum }: InstallSnapshot, { draft }: IncomingSnapshot): boolean {
    return data.length > 0 && offset === draft.length && crc32(data) === checksum
  }

  async #complete(message: InstallSnapshot, incoming: IncomingSnapshot): Promise<void> {
    const { flushed } = this.#options
    const fault = incoming.end()
    if (fault !== undefined) return this.#discard(message, incoming, fault)
    // After a restart, this node's own log must not have an older term than that of the sender.
    await flushed()
    if (this.#stopped) return
    await incoming.draft.publish()
    this.#incoming = undefined
    this.#answer(message, message.totalBytes, true)
  }

  async #discard(message: InstallSnapshot, incoming: IncomingSnapshot, what: string): Promise<void> {
    this.#options.logger.error({ from: message.from, ...message.snapshot }, `a received snapshot is invalid: ${what}`)
    this.#incoming = undefined
    await incoming.draft.discard()
    this.#answer(message, 0, false)
  }

  async #incomingOf(message: InstallSnapshot): Promise<IncomingSnapshot> {
    if (this.#incoming?.isOf(message) === true) return this.#incoming
    const { store } = this.#options
    // Leaders send their newest snapshot, so the rest of an earlier one will never arrive.
    await this.#incoming?.draft.discard()
    this.#incoming = undefined
    this.#incoming = await IncomingSnapshot.open(store, message)
    return this.#incoming
  }

  #answer({ from, term, snapshot, snapshotId }: InstallSnapshot, receivedBytes: number, complete: boolean): void {
    if (this.#stopped) return
    this.#options.enqueue({ kind: 'chunkStored', from, term, snapshot, snapshotId, receivedBytes, complete })
  }

  async #failed(error: unknown): Promise<void> {
    if (this.#stopped) return
    const { logger, onFatal } = this.#options
    if (!isOutOfSpace(error)) return onFatal(toError(error))
    // Does not answer, so the leader gives up and tries again later.
    logger.warn({ err: error }, "no room for the leader's snapshot; free some space on the disk")
    const incoming = this.#incoming
    this.#incoming = undefined
    await incoming?.draft.discard().catch(() => undefined)
  }
}
