import { type BranchId, type Txid, toError } from '../../../base/index.ts'
import type { Rule } from '../constraints/index.ts'
import { type ChangeSet, type Expectation, type KeyWrite, type KvValue, sameValue } from '../constraints/index.ts'
import type { LockSize } from '../locks/index.ts'
import { keySpan, type LockMode, OrderedMap, type Span } from '../locks/index.ts'
import type { CommittedData } from './committed-data.ts'
import { merged } from './committed-data.ts'
import { KvBranchEndedError, KvBranchTooLargeError, KvInvalidError } from './errors.ts'
import { checkScanLimit, dataKey, dataSpan, type KeyRange, uniqueKey, userKey } from './keys.ts'
import { effectBytes, LOCK_BYTES } from './records.ts'
import { decodeKvValue, encodeKvValue } from './values.ts'

const SCAN_LIMIT = 1000

/** Selects the keys of a scan; all given bounds apply. */
export interface ScanOptions extends KeyRange {
  /** Limit of entries per page: 1 to 10,000, default 1,000. */
  readonly limit?: number | undefined
  /** Ends the page once its keys and values reach this size. Default: no limit. */
  readonly bytes?: number
}

export interface ScanResult {
  readonly entries: readonly { readonly key: string; readonly value: KvValue }[]
  /** Where to continue; undefined at the end. */
  readonly next: string | undefined
}

/** What a branch needs from the engine. */
export interface BranchHost {
  readonly data: CommittedData
  readonly rules: readonly Rule[]
  readonly branchBytesMax: number
  lock(span: Span, mode: LockMode): Promise<void>
  /** The size of the branch's locks. */
  lockSize(): LockSize
  /** Reports the new total size of the branch's writes. */
  wrote(bytes: number): void
  /** Makes the branch abort-only after an error, and releases its locks at once. */
  poison(error: Error): void
}

/**
 * A transaction's branch at this participant. Reads and writes lock their keys until the end, so repeated reads return
 * the same values. Writes stay in memory until PREPARE, and other transactions see them only after the commit.
 *
 * Any error rolls back the branch, which then votes abort.
 */
export class KvBranch {
  readonly txid: Txid
  readonly branch: BranchId
  readonly #host: BranchHost
  /** By stored key; undefined removes the key. */
  #writes = new OrderedMap<Buffer | undefined>()
  /** The first failed compareAndSet, which makes the branch vote abort. */
  #unmet: Expectation | undefined
  /** The size of its writes in the log. */
  #bytes = 0
  #busy = 0
  #ended: string | undefined
  #poisonedBy: Error | undefined

  constructor(txid: Txid, branch: BranchId, host: BranchHost) {
    this.txid = txid
    this.branch = branch
    this.#host = host
  }

  /** The error that caused the rollback. */
  get poisonedBy(): Error | undefined {
    return this.#poisonedBy
  }

  /** Whether a call is running. At PREPARE, that means a missing await. */
  get isBusy(): boolean {
    return this.#busy > 0
  }

  /**
   * The value of a key, or undefined.
   * @param permit awaited once the key is locked; delays a reader until there is memory for its answer
   */
  get(key: string, permit?: () => Promise<void>): Promise<KvValue | undefined> {
    return this.#run(async () => {
      const stored = dataKey(key)
      await this.#lock(keySpan(stored), 'shared')
      if (permit !== undefined) await this.#enter(permit)
      return this.#visible(stored)
    })
  }

  /**
   * Entries sorted by the bytes of their keys (UTF-8). Locks the whole range, including missing keys.
   * @param permit see `get`
   */
  scan(options: ScanOptions = {}, permit?: () => Promise<void>): Promise<ScanResult> {
    return this.#run(async () => {
      const { limit = SCAN_LIMIT, bytes = Number.POSITIVE_INFINITY } = options
      checkScanLimit(limit)
      const span = dataSpan(options)
      if (span === undefined) return { entries: [], next: undefined }
      await this.#lock(span, 'shared')
      if (permit !== undefined) await this.#enter(permit)
      return this.#collect(span, limit, bytes)
    })
  }

  put(key: string, value: KvValue): Promise<void> {
    return this.#run(() => this.#write(dataKey(key), encodeKvValue(value)))
  }

  delete(key: string): Promise<void> {
    return this.#run(() => this.#write(dataKey(key), undefined))
  }

  /** Adds to a number and resolves to the sum. A missing key counts as 0. */
  add(key: string, amount: number): Promise<number> {
    return this.#run(async () => {
      const stored = dataKey(key)
      await this.#lock(keySpan(stored), 'exclusive')
      const before = this.#visible(stored) ?? 0
      if (typeof before !== 'number') throw new KvInvalidError(`${key} is not a number, so add() can't be used on it`)
      const sum = before + amount
      await this.#write(stored, encodeKvValue(sum))
      return sum
    })
  }

  /**
   * Sets the key to `value` if its value is `expected`; undefined means a missing key. Otherwise writes nothing,
   * and the branch will vote abort. Resolves to whether it was set.
   */
  compareAndSet(key: string, expected: KvValue | undefined, value: KvValue | undefined): Promise<boolean> {
    return this.#run(async () => {
      const stored = dataKey(key)
      const bytes = value === undefined ? undefined : encodeKvValue(value)
      await this.#lock(keySpan(stored), 'exclusive')
      const found = this.#visible(stored)
      if (!sameValue(expected, found)) {
        this.#unmet ??= { key, expected, found }
        return false
      }
      await this.#write(stored, bytes)
      return true
    })
  }

  /** The changes to check against the constraints. @internal */
  proposal(): ChangeSet {
    const writes = [...this.#writes.entries()].map(([stored, after]): KeyWrite => {
      const before = this.#host.data.get(stored)
      return { key: userKey(stored), before: decoded(before), after: decoded(after) }
    })
    return { writes, expectations: this.#unmet === undefined ? [] : [this.#unmet] }
  }

  /** By stored key. @internal */
  writes(): Iterable<readonly [string, Buffer | undefined]> {
    return this.#writes.entries()
  }

  /** Refuses all further calls. The first reason counts. @internal */
  end(what: string, poisonedBy?: Error): void {
    this.#ended ??= what
    this.#poisonedBy ??= poisonedBy
    // Free the memory now, because the branch may stay here until PREPARE.
    if (poisonedBy !== undefined) this.#writes = new OrderedMap()
  }

  async #write(stored: string, value: Buffer | undefined): Promise<void> {
    await this.#lock(keySpan(stored), 'exclusive')
    for (const entry of this.#indexEntries(stored, value)) await this.#lock(keySpan(entry), 'exclusive')
    if (this.#writes.has(stored)) this.#bytes -= this.#bytesOf(stored, this.#writes.get(stored))
    this.#bytes += this.#bytesOf(stored, value)
    this.#checkSize()
    this.#writes.set(stored, value)
    this.#host.wrote(this.#bytes)
  }

  /** A write's size in the log, including its changes of unique indexes. */
  #bytesOf(stored: string, value: Buffer | undefined): number {
    const entries = this.#indexEntries(stored, value)
    return entries.reduce((sum, entry) => sum + effectBytes(entry, stored.length), effectBytes(stored, value?.length))
  }

  /** A vote must fit into one log record, with its locks. Checked at each write, before too much is in memory. */
  #checkSize(): void {
    const { branchBytesMax } = this.#host
    const { locks, bytes } = this.#host.lockSize()
    if (this.#bytes + bytes + locks * LOCK_BYTES <= branchBytesMax) return
    throw new KvBranchTooLargeError(this.txid, branchBytesMax)
  }

  /** The index entries that this write would change; they are locked like keys. */
  #indexEntries(stored: string, value: Buffer | undefined): string[] {
    const key = userKey(stored)
    const prefixes = this.#host.rules.filter(({ kind, prefix }) => kind === 'unique' && key.startsWith(prefix))
    if (prefixes.length === 0) return []
    const values = [decoded(this.#host.data.get(stored)), decoded(value)].filter((each) => each !== undefined)
    return prefixes.flatMap(({ prefix }) => values.map((each) => uniqueKey(prefix, each)))
  }

  #visible(stored: string): KvValue | undefined {
    return decoded(this.#writes.has(stored) ? this.#writes.get(stored) : this.#host.data.get(stored))
  }

  #collect(span: Span, limit: number, bytesMax: number): ScanResult {
    const entries: { key: string; value: KvValue }[] = []
    let bytes = 0
    for (const [stored, value] of merged([this.#writes.entries(span.from, span.to), this.#host.data.entries(span)])) {
      if (value === undefined) continue
      if (entries.length === limit || bytes >= bytesMax) return { entries, next: userKey(stored) }
      entries.push({ key: userKey(stored), value: decodeKvValue(value) })
      bytes += stored.length + value.length
    }
    return { entries, next: undefined }
  }

  async #lock(span: Span, mode: LockMode): Promise<void> {
    await this.#host.lock(span, mode)
    this.#checkOpen()
    this.#checkSize()
  }

  async #enter(permit: () => Promise<void>): Promise<void> {
    await permit()
    this.#checkOpen()
  }

  #checkOpen(): void {
    if (this.#ended === undefined) return
    throw new KvBranchEndedError(this.txid, this.#ended, { cause: this.#poisonedBy })
  }

  async #run<T>(work: () => Promise<T>): Promise<T> {
    this.#checkOpen()
    this.#busy++
    try {
      return await work()
    } catch (thrown) {
      if (this.#ended === undefined) this.#host.poison(toError(thrown))
      throw thrown
    } finally {
      this.#busy--
    }
  }
}

function decoded(stored: Buffer | undefined): KvValue | undefined {
  return stored === undefined ? undefined : decodeKvValue(stored)
}
