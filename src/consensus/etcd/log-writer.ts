import { sleep, toError } from '../../base/index.ts'
import { type Entry, EntryKind, type LogIndex, type Term } from '../../protocol/index.ts'
import { failedWith } from './client/grpc-error.ts'
import type { Operation } from './client/messages.ts'
import { type FencedLeadership, LeadershipOverError } from './fenced-leadership.ts'
import type { Keys } from './keys.ts'
import { extendHistory, type History } from './leadership-history.ts'
import type { EtcdLogOptions } from './options.ts'
import { encodeBatch, type Head, PAYLOAD_OVERHEAD_BYTES } from './values.ts'

/**
 * The limit of the payloads in one transaction. etcd refuses requests above 1.5 MiB by default
 * (`--max-request-bytes`), and documents 1 MiB as the size that every release accepts.
 */
export const BATCH_BYTES_MAX = 1024 * 1024 - 4096
/** With more waiting bytes, proposals are refused. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024
/** The interval at which a write is retried while etcd's store is full. */
const FULL_RETRY_MS = 1_000
const DRAIN_POLL_MS = 5

export interface LogWriterParts extends Pick<EtcdLogOptions, 'clock' | 'later' | 'onWritten'> {
  readonly leadership: FencedLeadership
  readonly keys: Keys
  /** The end of the log when this coordinator became the leader. Since then only this writer appends. */
  readonly head: Head
  readonly headRevision: number
  readonly history: History
  /** The entries are in the log, on the disks of a majority of etcd's members. */
  readonly onCommitted: (entries: readonly Entry[], batch: Buffer) => void
  readonly onSpace: (isFull: boolean) => void
}

/**
 * Appends payloads to the log: one transaction at a time, with all waiting payloads (group commit). Concurrent callers
 * thus share the cost of a transaction, and the order of the log is the order of the proposals.
 */
export class EtcdLogWriter {
  readonly #parts: LogWriterParts
  #head: Head
  #headRevision: number
  /** Additional operations for the first append of the leadership. */
  #withFirst: Operation[]
  #waiting: Uint8Array[] = []
  #waitingBytes = 0
  #batchBytesMax = BATCH_BYTES_MAX
  #isRunning = false
  #isDraining = false

  constructor(parts: LogWriterParts) {
    this.#parts = parts
    this.#head = parts.head
    this.#headRevision = parts.headRevision
    const history = extendHistory(parts.history, parts.head.index + 1, parts.leadership.id)
    this.#withFirst = [{ kind: 'put', key: parts.keys.history, value: JSON.stringify(history) }]
  }

  get waitingBytes(): number {
    return this.#waitingBytes
  }

  /** Returns false while draining, or when the queue is full. */
  add(payload: Uint8Array): boolean {
    if (this.#isDraining || this.#waitingBytes > WAITING_BYTES_MAX) return false
    this.#waiting.push(payload)
    this.#waitingBytes += payload.length
    if (!this.#isRunning) {
      this.#isRunning = true
      // At the end of the turn, so that everything that this turn proposes is in the first transaction.
      this.#parts.later(() => void this.#run())
    }
    return true
  }

  /** Appends the leadership's first payload, atomically with `operation`. Also resolves if the leadership ends. */
  async appendFirst(payload: Uint8Array, operation: Operation): Promise<void> {
    this.#withFirst.push(operation)
    this.add(payload)
    await this.#whenIdle()
  }

  /**
   * Refuses further payloads, and resolves when everything that was accepted is in the log, or the leadership is over.
   */
  async drain(): Promise<void> {
    this.#isDraining = true
    await this.#whenIdle()
  }

  async #whenIdle(): Promise<void> {
    while (this.#isRunning && !this.#parts.leadership.isOver) await sleep(this.#parts.clock, DRAIN_POLL_MS)
  }

  async #run(): Promise<void> {
    const { leadership, clock, onSpace } = this.#parts
    while (this.#waiting.length > 0 && !leadership.isOver) {
      const count = this.#batchLength()
      try {
        await this.#append(this.#waiting.slice(0, count))
      } catch (error) {
        if (error instanceof LeadershipOverError) return
        if (failedWith(error, 'tooLarge') && count > 1) this.#batchBytesMax /= 2
        else if (failedWith(error, 'noSpace')) {
          onSpace(true)
          await sleep(clock, FULL_RETRY_MS)
        } else return leadership.end(`etcd refuses to append to the log: ${toError(error).message}`)
      }
    }
    this.#isRunning = false
  }

  async #append(payloads: readonly Uint8Array[]): Promise<void> {
    const { leadership, keys, clock, onCommitted, onSpace, onWritten } = this.#parts
    const { term } = leadership
    const firstIndex = this.#head.index + 1
    const head: Head = { index: this.#head.index + payloads.length, term, leadership: leadership.id }
    const value = encodeBatch(firstIndex, term, payloads)
    const puts: Operation[] = [...this.#withFirst, { kind: 'put', key: keys.batch(head.index), value }]
    const sentAtMs = clock.monotonicMs()
    this.#headRevision = await leadership.replace(keys.head, this.#headRevision, JSON.stringify(head), puts)
    onWritten?.(clock.monotonicMs() - sentAtMs)
    this.#head = head
    this.#withFirst = []
    this.#waiting = this.#waiting.slice(payloads.length)
    for (const payload of payloads) this.#waitingBytes -= payload.length
    onSpace(false)
    onCommitted(
      payloads.map((data, at) => ({
        index: (firstIndex + at) as LogIndex,
        term: term as Term,
        kind: EntryKind.command,
        data,
      })),
      value,
    )
  }

  /** How many of the waiting payloads fit into one transaction; at least one. */
  #batchLength(): number {
    let bytes = 0
    const end = this.#waiting.findIndex((payload) => {
      bytes += payload.length + PAYLOAD_OVERHEAD_BYTES
      return bytes > this.#batchBytesMax
    })
    return end === -1 ? this.#waiting.length : Math.max(end, 1)
  }
}
