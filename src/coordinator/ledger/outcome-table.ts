import { assert, type Txid } from '../../base/index.ts'
import { type FinishedEntry, OutcomeBucket } from './outcome-bucket.ts'
import type { FrozenSlots } from './outcome-slots.ts'
import { TxidKey, txidOfKey } from './txid-key.ts'

/** The time span of one bucket by txid, in milliseconds: 2^13, about eight seconds. */
export const BUCKET_SPAN_MS = 8192

/**
 * The maximum number of buckets: more than nine hours of txid time. Clients make the txids, so their times may be
 * spread over millennia. Beyond this limit they share one bucket, and memory stays proportional to the entries.
 */
export const BUCKETS_MAX = 4096

/** The page number of the strays: entries without a bucket of their own. Buckets are numbered from 0. */
const STRAYS = -1

/**
 * The finished transactions: txid → outcome and branch digest, 24 bytes each plus the spare room of a hash table.
 * A million of them as objects would need several hundred megabytes and seconds of garbage collection.
 *
 * They are grouped by txid time, so that forgetting discards whole buckets instead of single entries. Strays are
 * forgotten by the same rule, because a replica's knowledge must not depend on how it stores entries.
 */
export class OutcomeTable {
  readonly #buckets = new Map<number, OutcomeBucket>()
  /** Entries whose bucket did not exist when BUCKETS_MAX was reached. */
  #strays = new OutcomeBucket()
  /** Buckets with a lower number are forgotten permanently. */
  #firstBucket = 0
  #count = 0
  readonly #key = new TxidKey()

  /** Transactions in the table. */
  get count(): number {
    return this.#count
  }

  /** Bytes of all typed arrays: the memory that grows with the transactions. */
  get bytes(): number {
    let bytes = this.#strays.bytes
    for (const bucket of this.#buckets.values()) bytes += bucket.bytes
    return bytes
  }

  /** Txids made before this are forgotten, in milliseconds: a multiple of the bucket span. */
  get forgottenBeforeMs(): number {
    return this.#firstBucket * BUCKET_SPAN_MS
  }

  /** The entry of `txid`; undefined when it is not finished or was forgotten. */
  get(txid: Txid): FinishedEntry | undefined {
    this.#key.read(txid)
    const bucket = this.#bucketOfKey()
    const word = bucket?.wordOf(this.#key) ?? 0
    if (word !== 0) return { txid, word, branchDigest: bucket!.digestOf(this.#key) }
    return this.#strays.count === 0 ? undefined : this.#getStray(txid)
  }

  /**
   * Adds a transaction that is not in the table. If its bucket was forgotten it is not stored, because nothing would
   * ever remove it.
   */
  add(txid: Txid, word: number, branchDigest: number): void {
    const key = this.#key
    key.read(txid)
    const number = bucketNumber(key)
    if (number < this.#firstBucket) return
    assert(this.#strays.count === 0 || this.#strays.wordOf(key) === 0, 'a transaction is in one place')
    this.#homeOf(number).add(key, word, branchDigest)
    this.#count++
  }

  /**
   * Adds an entry of a frozen table. Returns false when the entry is a duplicate or was forgotten. It may be stored
   * elsewhere than before (its own bucket or the strays), which makes no difference.
   */
  restore(key: TxidKey, word: number, branchDigest: number): boolean {
    const number = bucketNumber(key)
    if (number < this.#firstBucket) return false
    if ((this.#buckets.get(number)?.wordOf(key) ?? 0) !== 0 || this.#strays.wordOf(key) !== 0) return false
    this.#homeOf(number).add(key, word, branchDigest)
    this.#count++
    return true
  }

  /**
   * Forgets every bucket that ends before `beforeMs`. A bucket that only begins before it stays complete: to know more
   * than promised is harmless, and the rule depends only on the txid and the watermark, not on the history.
   */
  forgetBefore(beforeMs: number): void {
    const first = Math.floor(beforeMs / BUCKET_SPAN_MS)
    if (first <= this.#firstBucket) return
    this.#firstBucket = first
    for (const [number, bucket] of this.#buckets) {
      if (number >= first) continue
      this.#count -= bucket.count
      this.#buckets.delete(number)
    }
    if (this.#strays.count > 0) this.#forgetStrays()
  }

  /** Transactions by bucket number, oldest first. */
  countsByBucket(): [number: number, count: number][] {
    const counts = new Map<number, number>()
    for (const [number, bucket] of this.#buckets) counts.set(number, bucket.count)
    this.#strays.visit(this.#key, () => {
      const number = bucketNumber(this.#key)
      counts.set(number, (counts.get(number) ?? 0) + 1)
      return true
    })
    return [...counts].sort(([a], [b]) => a - b)
  }

  /** Visits entries, newest bucket first, strays last, until `visit` returns false. */
  visit(visit: (entry: FinishedEntry) => boolean): void {
    for (const page of this.pages()) if (!this.visitPage(page, visit)) return
  }

  /**
   * The table in pages, for readers that must not block the event loop: the buckets, the newest first, and the strays.
   */
  pages(): number[] {
    return [...[...this.#buckets.keys()].sort((a, b) => b - a), STRAYS]
  }

  /** Visits the entries of one page until `visit` returns false. Returns whether it never did. */
  visitPage(page: number, visit: (entry: FinishedEntry) => boolean): boolean {
    const key = this.#key
    const bucket = page === STRAYS ? this.#strays : this.#buckets.get(page)
    // It was forgotten meanwhile.
    if (bucket === undefined) return true
    return bucket.visit(key, (word, branchDigest) => visit({ txid: txidOfKey(key), word, branchDigest }))
  }

  /** The slots of every bucket as they are now, without copying them. */
  freeze(): FrozenSlots[] {
    return [...this.#buckets.values(), this.#strays].flatMap((bucket) => bucket.freeze())
  }

  /** Order-independent digest of the entries, in two 32-bit lanes. Costs one addition for each bucket. */
  sums(): { readonly low: number; readonly high: number } {
    let low = this.#strays.sumLow
    let high = this.#strays.sumHigh
    for (const bucket of this.#buckets.values()) {
      low = (low + bucket.sumLow) | 0
      high = (high + bucket.sumHigh) | 0
    }
    return { low, high }
  }

  /**
   * Checks that lookups find every entry, that none is forgotten, and that the running sums match the entries.
   * @throws InvariantError
   */
  validate(): void {
    for (const [number, bucket] of this.#buckets) {
      assert(number >= this.#firstBucket, '5: no bucket before the watermark is kept')
      bucket.validate((key) => assert(bucketNumber(key) === number, '6: an entry is in the bucket of its time'))
    }
    this.#strays.validate((key) => assert(bucketNumber(key) >= this.#firstBucket, '5: no stray is forgotten'))
  }

  #bucketOfKey(): OutcomeBucket | undefined {
    return this.#buckets.get(bucketNumber(this.#key))
  }

  #getStray(txid: Txid): FinishedEntry | undefined {
    const word = this.#strays.wordOf(this.#key)
    return word === 0 ? undefined : { txid, word, branchDigest: this.#strays.digestOf(this.#key) }
  }

  /** The bucket for a new entry: its own, a new one if there may be more, or the strays. */
  #homeOf(number: number): OutcomeBucket {
    const existing = this.#buckets.get(number)
    if (existing !== undefined) return existing
    if (this.#buckets.size >= BUCKETS_MAX) return this.#strays
    const bucket = new OutcomeBucket()
    this.#buckets.set(number, bucket)
    return bucket
  }

  #forgetStrays(): void {
    const kept = new OutcomeBucket()
    this.#strays.visit(this.#key, (word, branchDigest) => {
      if (bucketNumber(this.#key) >= this.#firstBucket) kept.add(this.#key, word, branchDigest)
      return true
    })
    this.#count -= this.#strays.count - kept.count
    this.#strays = kept
  }
}

function bucketNumber(key: TxidKey): number {
  return Math.floor(key.timeMs / BUCKET_SPAN_MS)
}
