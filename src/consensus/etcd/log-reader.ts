import { crc32 } from 'node:zlib'
import { assert, CodecError, toError } from '../../base/index.ts'
import type { Entry } from '../../protocol/index.ts'
import type { EtcdClient } from './client/client.ts'
import { GrpcError, GrpcStatus } from './client/grpc-error.ts'
import type { KeyValue, WatchResponse } from './client/messages.ts'
import type { Continuity, LogState } from './continuity.ts'
import type { Keys } from './keys.ts'
import { type History, leadershipAt } from './leadership-history.ts'
import { type RollbackMark, readRollbackMark } from './rollback-mark.ts'
import type { ReadPage } from './snapshot-reader.ts'
import type { NewestSnapshot } from './snapshot-taker.ts'
import { LiveBatches } from './snapshot-taker.ts'
import {
  checksumOf,
  decodeBatch,
  type Head,
  type KnownLeader,
  readHead,
  readLeader,
  readSnapshotManifest,
  type SnapshotManifest,
} from './values.ts'

/** The first page has this many keys; later ones as many as fit into `PAGE_BYTES`. */
const FIRST_PAGE_KEYS = 16
const PAGE_KEYS_MAX = 1_000
const PAGE_BYTES = 4 * 1024 * 1024

interface LogReaderParts {
  readonly client: EtcdClient
  readonly continuity: Continuity
  readonly keys: Keys
  /** Receives new entries, in order and without gaps. */
  readonly onEntries: (entries: readonly Entry[]) => void
  /** Replaces the state by that of a snapshot. */
  readonly install: (manifest: SnapshotManifest, readPage: ReadPage) => Promise<void>
  /** Resolves when the state machine has room for more entries. */
  readonly whenRoom: () => Promise<void>
}

/** The log's state at one revision of etcd. */
export interface LogView {
  readonly revision: number
  readonly leader: KnownLeader | undefined
  readonly head: Head
  readonly headRevision: number
  readonly history: History
  readonly newest: NewestSnapshot | undefined
  readonly mark: RollbackMark | undefined
}

/** Why `follow` ended. */
type WatchEnd = 'noLeader' | 'readAgain'

/** Follows the log in etcd: reads the existing entries, then watches for new ones. */
export class EtcdLogReader {
  readonly live = new LiveBatches()
  readonly #parts: LogReaderParts
  #newest: SnapshotManifest | undefined

  constructor(parts: LogReaderParts) {
    this.#parts = parts
  }

  /** The last entry that was delivered to `onEntries`. */
  get lastIndex(): number {
    return this.#parts.continuity.position.index
  }

  /** The newest snapshot when the log was last read. */
  get newest(): SnapshotManifest | undefined {
    return this.#newest
  }

  /**
   * Delivers everything that is in the log now.
   *
   * @throws as `Continuity.read`; after a GrpcError, try again
   */
  async catchUp(): Promise<LogView> {
    const { continuity, keys } = this.#parts
    const state = await continuity.read([{ kind: 'range', key: keys.snapshot }])
    const snapshot = state.results[0]?.keyValues[0]
    const newest = snapshot && { manifest: readSnapshotManifest(snapshot.value), revision: snapshot.modRevision }
    const head = readHead(state.head?.value)
    this.#newest = newest?.manifest
    await this.#resume(state, head, snapshot)
    this.live.dropUpTo(newest?.manifest.index ?? 0)
    await this.#readTo(head, state)
    const { revision, history, leader, mark } = state
    const headRevision = state.head?.modRevision ?? 0
    return {
      revision,
      head,
      headRevision,
      history,
      newest,
      leader: leader && readLeader(leader),
      mark: mark && readRollbackMark(mark),
    }
  }

  /**
   * Delivers new entries until there is no leader, or until the log must be read again. A watch may reach a restored
   * etcd unnoticed, so only the next batch of the same leadership is taken from it. `catchUp` verifies all others.
   *
   * @param onLeader a new leader was elected
   * @throws GrpcError when the watch breaks; then the caller reads the log again
   */
  async follow(from: LogView, onLeader: (leader: KnownLeader) => void, signal: AbortSignal): Promise<WatchEnd> {
    const { client, keys, whenRoom } = this.#parts
    const { promise, resolve, reject } = Promise.withResolvers<WatchEnd>()
    const end = (why: WatchEnd | Error): void => {
      watch.close()
      signal.removeEventListener('abort', stop)
      if (typeof why === 'string') resolve(why)
      else reject(why)
    }
    const stop = (): void => end('readAgain')
    const take = (response: WatchResponse): void => {
      try {
        const why = this.#takeResponse(response, onLeader)
        if (why !== undefined) return end(why)
      } catch (error) {
        return end(toError(error))
      }
      watch.pause()
      void whenRoom().then(() => watch.resume())
    }
    const watch = client.watch({ key: keys.head, end: keys.batchesEnd, fromRevision: from.revision + 1 }, take, end)
    signal.addEventListener('abort', stop)
    if (signal.aborted) stop()
    return await promise
  }

  /** @returns undefined while the watch continues */
  #takeResponse({ events, canceled }: WatchResponse, onLeader: (leader: KnownLeader) => void): WatchEnd | undefined {
    if (canceled !== undefined) throw new GrpcError(GrpcStatus.outOfRange, `etcd ended the watch: ${canceled}`)
    const { keys } = this.#parts
    // An append writes its batch, then the head. etcd sends all events of a revision in one response.
    let batch: Buffer | undefined
    for (const { kind, keyValue } of events) {
      const { key, value } = keyValue
      if (key === keys.leader) {
        if (kind === 'delete') return 'noLeader'
        onLeader(readLeader(keyValue))
      } else if (key >= keys.batch(0)) {
        if (kind === 'put') batch = value
        else this.live.dropUpTo(keys.indexOf(key))
      } else if (key === keys.head && kind === 'put' && batch !== undefined) {
        if (!this.#takeAppend(readHead(value), batch)) return 'readAgain'
      } else return 'readAgain'
    }
    return undefined
  }

  /** @returns false unless the batch is proven to continue the log */
  #takeAppend(head: Head, batch: Buffer): boolean {
    if (!this.#isSameLeadership(head)) return false
    const entries = decodeBatch(batch)
    if (entries[0]?.index !== this.lastIndex + 1) return false
    this.deliver(entries, batch, head.leadership)
    return true
  }

  #isSameLeadership({ leadership }: Head): boolean {
    return leadership !== undefined && leadership === this.#parts.continuity.position.leadership
  }

  /**
   * Installs the snapshot if it is needed. The history omits leaders of earlier releases, and old leaderships. So after
   * a change of leader this also compares the last batch, or, if a snapshot has replaced that batch, installs the
   * snapshot.
   */
  async #resume(state: LogState, head: Head, snapshot: KeyValue | undefined): Promise<void> {
    const { continuity, keys } = this.#parts
    const { index, checksum } = continuity.position
    const isProven = index === 0 || this.#isSameLeadership(head)
    const manifest = snapshot && { ...readSnapshotManifest(snapshot.value), checksum: crc32(snapshot.value) }
    if (manifest !== undefined && manifest.index >= index) {
      if (manifest.index > index || (!isProven && manifest.checksum !== checksum)) await this.#install(state, manifest)
    } else if (!isProven) {
      const [batch] = await this.#pagesAt(state)(keys.batch(index), keys.batch(index + 1), 1)
      if (batch !== undefined && checksumOf(batch.value) === checksum) return
      await continuity.reportRollback(state, `its entry ${index} was replaced`)
    }
  }

  async #install(state: LogState, manifest: SnapshotManifest & { readonly checksum: number }): Promise<void> {
    const { index, checksum } = manifest
    await this.#parts.install(manifest, this.#pagesAt(state))
    this.#parts.continuity.position = { index, leadership: leadershipAt(state.history, index), checksum }
  }

  async #readTo(head: Head, state: LogState): Promise<void> {
    const { keys, whenRoom } = this.#parts
    const readPage = this.#pagesAt(state)
    let limit = FIRST_PAGE_KEYS
    while (this.lastIndex < head.index) {
      await whenRoom()
      const batches = await readPage(keys.batch(this.lastIndex + 1), keys.batchesEnd, limit)
      if (batches.length === 0) throw this.#gap(head.index)
      let bytes = 0
      for (const { key, value } of batches) {
        this.deliver(decodeBatch(value), value, leadershipAt(state.history, keys.indexOf(key)))
        bytes += value.length
      }
      limit = Math.max(1, Math.min(PAGE_KEYS_MAX, Math.floor((PAGE_BYTES * batches.length) / bytes)))
    }
  }

  /** Reads at the revision of `state`. A restored etcd may have reached that revision too, but with another head. */
  #pagesAt({ revision, head }: LogState): ReadPage {
    const { client, keys } = this.#parts
    return async (key, end, limit) => {
      const [page, found] = await client.readPage([
        { kind: 'range', key, end, limit, revision },
        { kind: 'range', key: keys.head, revision },
      ])
      if (found?.keyValues[0]?.value.toString() === head?.value.toString()) return page?.keyValues ?? []
      throw new GrpcError(GrpcStatus.outOfRange, `revision ${revision} of etcd changed while it was read`)
    }
  }

  /** Delivers the new entries of a batch: one that was read, or that this coordinator appended itself. */
  deliver(entries: readonly Entry[], batch: Buffer, leadership: number | undefined): void {
    const last = entries.at(-1)
    assert(last !== undefined, 'a batch has entries')
    const fresh = entries.filter(({ index }) => index > this.lastIndex)
    if (fresh.length === 0) return
    if (fresh[0]!.index !== this.lastIndex + 1) throw this.#gap(fresh[0]!.index)
    this.#parts.continuity.position = { index: last.index, leadership, checksum: checksumOf(batch) }
    this.live.add(last.index, batch.length)
    this.#parts.onEntries(fresh)
  }

  #gap(found: number): CodecError {
    return new CodecError(`the log in etcd has no entry ${this.lastIndex + 1}, but has entry ${found}`)
  }
}
