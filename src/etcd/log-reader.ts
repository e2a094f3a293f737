import { assert, CodecError, deferred, toError } from '../base/index.ts'
import type { Entry } from '../raft/index.ts'
import type { EtcdClient } from './client.ts'
import { GrpcError, GrpcStatus } from './grpc-error.ts'
import type { Keys } from './keys.ts'
import { LiveLog } from './live-log.ts'
import type { KeyValue, WatchResponse } from './messages.ts'
import {
  decodeBatch,
  type Head,
  type KnownLeader,
  readHead,
  readLeader,
  readSnapshotPlace,
  type SnapshotPlace,
} from './values.ts'

/** The first page has this many keys; later ones as many as fit into `PAGE_BYTES`. */
const FIRST_PAGE_KEYS = 16
const PAGE_KEYS_MAX = 1_000
const PAGE_BYTES = 4 * 1024 * 1024

interface LogReaderParts {
  readonly client: EtcdClient
  readonly keys: Keys
  /** Takes new entries, in order and without gaps. */
  readonly onEntries: (entries: readonly Entry[]) => void
  /** Replaces the state by that of a snapshot, which was read at this revision. */
  readonly install: (place: SnapshotPlace, revision: number) => Promise<void>
  /** Resolves when the state machine has room for more entries. */
  readonly whenRoom: () => Promise<void>
}

/** The log's state at one revision of etcd. */
export interface LogView {
  readonly revision: number
  readonly leader: KnownLeader | undefined
}

/** Follows the log in etcd: reads what is there, then watches for more. */
export class LogReader {
  readonly live = new LiveLog()
  readonly #parts: LogReaderParts
  #lastIndex = 0
  #newest: SnapshotPlace | undefined

  constructor(parts: LogReaderParts) {
    this.#parts = parts
  }

  /** The last entry that was passed on. */
  get lastIndex(): number {
    return this.#lastIndex
  }

  /** The newest snapshot when the log was last read. */
  get newest(): SnapshotPlace | undefined {
    return this.#newest
  }

  /** Passes on everything that is in the log now. @throws GrpcError; then the caller tries again */
  async catchUp(): Promise<LogView> {
    const { client, keys } = this.#parts
    const { revision, results } = await client.transact({
      success: [keys.leader, keys.head, keys.snapshot].map((key) => ({ kind: 'range', key })),
    })
    const [leader, head, snapshot] = results.map(({ keyValues }) => keyValues[0])
    const place = snapshot === undefined ? undefined : readSnapshotPlace(snapshot.value)
    this.#newest = place
    if (place !== undefined && place.index > this.#lastIndex) await this.#install(place, revision)
    await this.#readTo(readHead(head?.value), revision)
    return { revision, leader: leader && readLeader(leader) }
  }

  /**
   * Passes on new entries until there is no leader. The log itself needs no leader's key: a new leader reads it again.
   *
   * @param onLeader a new leader was elected
   * @throws GrpcError when the watch breaks; then the caller reads the log again
   */
  async follow(from: LogView, onLeader: (leader: KnownLeader) => void, signal: AbortSignal): Promise<void> {
    const { client, keys, whenRoom } = this.#parts
    const { promise, resolve, reject } = deferred()
    const end = (error?: Error): void => {
      watch.close()
      signal.removeEventListener('abort', stop)
      if (error === undefined) resolve()
      else reject(error)
    }
    const stop = (): void => end()
    const take = (response: WatchResponse): void => {
      try {
        if (!this.#takeResponse(response, onLeader)) return end()
      } catch (error) {
        return end(toError(error))
      }
      watch.pause()
      void whenRoom().then(() => watch.resume())
    }
    const watch = client.watch({ key: keys.leader, end: keys.batchesEnd, fromRevision: from.revision + 1 }, take, end)
    signal.addEventListener('abort', stop)
    if (signal.aborted) stop()
    await promise
  }

  /** @returns false when the leader's key was deleted */
  #takeResponse({ events, canceled }: WatchResponse, onLeader: (leader: KnownLeader) => void): boolean {
    if (canceled !== undefined) throw new GrpcError(GrpcStatus.outOfRange, `etcd ended the watch: ${canceled}`)
    const { keys } = this.#parts
    let hasLeader = true
    for (const { kind, keyValue } of events) {
      if (keyValue.key === keys.leader) {
        if (kind === 'put') onLeader(readLeader(keyValue))
        else hasLeader = false
      } else if (kind === 'put') this.#takeBatch(keyValue)
      else this.live.dropUpTo(keys.indexOf(keyValue.key))
    }
    return hasLeader
  }

  async #install(place: SnapshotPlace, revision: number): Promise<void> {
    await this.#parts.install(place, revision)
    this.#lastIndex = place.index
    this.live.dropUpTo(place.index)
  }

  async #readTo(head: Head, revision: number): Promise<void> {
    const { client, keys, whenRoom } = this.#parts
    let limit = FIRST_PAGE_KEYS
    while (this.#lastIndex < head.index) {
      await whenRoom()
      const key = keys.batch(this.#lastIndex + 1)
      const batches = await client.readPage({ kind: 'range', key, end: keys.batchesEnd, limit, revision })
      if (batches.length === 0) throw this.#gap(head.index)
      let bytes = 0
      for (const batch of batches) {
        this.#takeBatch(batch)
        bytes += batch.value.length
      }
      limit = Math.max(1, Math.min(PAGE_KEYS_MAX, Math.floor((PAGE_BYTES * batches.length) / bytes)))
    }
  }

  #takeBatch({ value }: KeyValue): void {
    this.pass(decodeBatch(value), value.length)
  }

  /** Passes on the new entries of a batch: one that was read, or that this coordinator appended itself. */
  pass(entries: readonly Entry[], bytes: number): void {
    const last = entries.at(-1)
    assert(last !== undefined, 'a batch has entries')
    const fresh = entries.filter(({ index }) => index > this.#lastIndex)
    if (fresh.length === 0) return
    if (fresh[0]!.index !== this.#lastIndex + 1) throw this.#gap(fresh[0]!.index)
    this.#lastIndex = last.index
    this.live.add(last.index, bytes)
    this.#parts.onEntries(fresh)
  }

  #gap(found: number): CodecError {
    return new CodecError(`the log in etcd has no entry ${this.#lastIndex + 1}, but has entry ${found}`)
  }
}
