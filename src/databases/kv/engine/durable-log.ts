import { assert } from '../../../base/index.ts'
import { type Position, Wal, WalClosedError, WalFailedError, type WalOptions } from '../../../wal/index.ts'
import { rangeSpan } from '../locks/index.ts'
import { CommittedData } from './committed-data.ts'
import { KvStoreMismatchError } from './errors.ts'
import { encodeKvRecord, type KvRecord } from './records.ts'
import { Replay } from './replay.ts'
import { KvState } from './state.ts'
import type { KvStore, StoreChange } from './store.ts'
import { decodeStoreMark, encodeStoreMark } from './store.ts'

export type DurableLogOptions = Omit<WalOptions, 'onRecord'> & {
  readonly store: KvStore
  readonly uniquePrefixes: readonly string[]
}

/** The participant's log with the resulting state. Appends and applies each record in one step. */
export class DurableLog {
  readonly state: KvState
  readonly data: CommittedData
  readonly #uniquePrefixes: readonly string[]
  /** Called after every `append`, to start checkpoints. */
  onAppended: (() => void) | undefined
  #wal: Wal | undefined
  #appendedBytes = 0

  private constructor(data: CommittedData, uniquePrefixes: readonly string[]) {
    this.data = data
    this.state = new KvState(data)
    this.#uniquePrefixes = uniquePrefixes
  }

  /**
   * Opens the log, replays it from the store's mark on, and checks that log and store belong together.
   *
   * @throws KvStoreMismatchError, KvRulesChangedError, KvLogMalformedError, and what `Wal.open` throws
   */
  static async open({ store, uniquePrefixes, ...options }: DurableLogOptions): Promise<DurableLog> {
    const log = new DurableLog(new CommittedData(store), uniquePrefixes)
    const mark = store.mark === undefined ? undefined : decodeStoreMark(store.mark)
    const replay = new Replay({ state: log.state, uniquePrefixes, mark })

    const wal = await Wal.open({ ...options, onRecord: (record) => replay.record(record) })
    try {
      replay.end(wal)
      if (replay.empty && !isEmpty(store)) throw new KvStoreMismatchError('the log is empty, but there is data')
      log.#wal = wal
      if (replay.empty) log.#appended([{ kind: 'head', uniquePrefixes }])
      return log
    } catch (error) {
      await wal.close()
      throw error
    }
  }

  /** The disk is full except for the space reserved for decisions. */
  get spaceLow(): boolean {
    return this.#opened.spaceLow
  }

  /** Appends and applies records; resolves when they are on disk. Rejects with WalFailedError or WalClosedError */
  append(...records: readonly KvRecord[]): Promise<void> {
    const { positions, durable } = this.#appended(records)
    if (positions.length > 0) this.onAppended?.()
    return durable
  }

  /** Resolves when all appended records are on disk. */
  durable(): Promise<void> {
    return this.#appended([]).durable
  }

  /**
   * Writes all committed data to the store, and removes the old part of the log. One at a time.
   *
   * 1. Append a new head and the branches in doubt, so that the log from there on is complete by itself.
   * 2. Wait until all of that is on disk, so that the store is never ahead of the log.
   * 3. Write the effects to the store, and finally the head's position as its mark.
   * 4. Remove the log before the head.
   *
   * A crash during step 3 leaves the old mark and any part of the effects. The log from the old mark on still has all
   * of them.
   */
  async checkpoint(removed: StoreChange['removed']): Promise<void> {
    const carried = [...this.state.inDoubt.values()].map((row): KvRecord => ({ kind: 'inDoubt', row }))
    const { positions, durable } = this.#appended([{ kind: 'head', uniquePrefixes: this.#uniquePrefixes }, ...carried])
    const [position] = positions
    if (position === undefined) return durable
    this.#appendedBytes = 0
    const effects = this.data.freeze()
    await durable
    await this.data.store.write({ effects, removed, mark: this.#markAt(position) })
    this.data.thaw()
    await this.#opened.removeBefore(position)
  }

  /** Bytes appended since the last checkpoint began, or since the start. */
  get appendedBytes(): number {
    return this.#appendedBytes
  }

  /** Size of the log on disk. */
  get bytesOnDisk(): number {
    return this.#opened.bytesOnDisk
  }

  async close(): Promise<void> {
    await this.#opened.close()
  }

  get #opened(): Wal {
    assert(this.#wal !== undefined, 'the log is open before it is used')
    return this.#wal
  }

  #markAt(position: Position): Buffer {
    return encodeStoreMark({ storeId: this.#opened.storeId, position })
  }

  #appended(records: readonly KvRecord[]): {
    readonly positions: readonly Position[]
    readonly durable: Promise<void>
  } {
    const encoded = records.map(encodeKvRecord)
    const { promise: durable, resolve, reject } = Promise.withResolvers<void>()
    // Some callers ignore this promise. onFailure reports the error in any case.
    durable.catch(() => undefined)
    // A record that contradicts the state throws here, before it is written.
    for (const record of records) this.state.apply(record)
    try {
      const positions = this.#opened.append(encoded, resolve, reject)
      for (const { payload } of encoded) this.#appendedBytes += payload.length
      return { positions, durable }
    } catch (error) {
      // The log is closed or has failed: nothing was appended, and the caller gets no answer.
      if (error instanceof WalClosedError || error instanceof WalFailedError) {
        return { positions: [], durable: Promise.reject(error) }
      }
      throw error
    }
  }
}

function isEmpty(store: KvStore): boolean {
  for (const _ of store.entries(rangeSpan('\x01', undefined))) return false
  return true
}
