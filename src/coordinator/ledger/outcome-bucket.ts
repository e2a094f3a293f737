import { assert, type Txid } from '../../base/index.ts'
import { Hasher, mix32 } from './hash.ts'
import { type FrozenSlots, OutcomeSlots } from './outcome-slots.ts'
import { TxidKey } from './txid-key.ts'

/** An entry of the table. */
export interface FinishedEntry {
  readonly txid: Txid
  /** See OutcomeWords. */
  readonly word: number
  /** See branchesDigest; 0 for an aborted transaction, whose branches are never compared. */
  readonly branchDigest: number
}

/** A bucket with more entries is split into parts. */
const UNDIVIDED_MAX = 6144
/** The highest bits of the hash select the part, the lowest select the slot. */
const PART_BITS = 6
/** Tables in a part before they are merged. Each one adds a lookup. */
const TABLES_MAX = 4

/**
 * Entries whose hashes have the same highest bits. The newest table accepts new entries; the older tables are frozen.
 */
class BucketPart {
  tables: readonly OutcomeSlots[] = [new OutcomeSlots()]
  /** True while a snapshot reads the newest table. New entries then go to another table. */
  isFrozen = false

  /** The table with the key; undefined if there is none. */
  tableOf(key: TxidKey, hash: number): OutcomeSlots | undefined {
    for (let at = this.tables.length - 1; at >= 0; at--) {
      const table = this.tables[at]!
      if (table.wordOf(key, hash) !== 0) return table
    }
    return undefined
  }

  /** Adds an entry that is in none of the tables. */
  add(key: TxidKey, hash: number, word: number, branchDigest: number): void {
    if (this.isFrozen) this.#begin()
    this.tables.at(-1)!.add(key, hash, word, branchDigest)
  }

  #begin(): void {
    this.isFrozen = false
    this.tables = [...(this.tables.length < TABLES_MAX ? this.tables : [joined(this.tables)]), new OutcomeSlots()]
  }
}

/**
 * The finished transactions of one time span. No change takes long, whatever its size: a large bucket is split by hash
 * into parts that grow separately, and freezing copies nothing. (A single table of 400,000 entries took 25 ms to grow
 * and 17 ms to copy, and every decision waited meanwhile.)
 */
export class OutcomeBucket {
  #parts: readonly BucketPart[] = [new BucketPart()]
  #count = 0
  #sumLow = 0
  #sumHigh = 0

  get count(): number {
    return this.#count
  }

  /** Bytes of the typed arrays. */
  get bytes(): number {
    let bytes = 0
    for (const { tables } of this.#parts) for (const table of tables) bytes += table.bytes
    return bytes
  }

  /** Order-independent digest of the entries: the sum of their hashes mod 2^32, in two lanes. */
  get sumLow(): number {
    return this.#sumLow
  }

  get sumHigh(): number {
    return this.#sumHigh
  }

  /**
   * The outcome word, or 0 when `key` is not in the bucket. Allocates nothing, because it is called for every new
   * transaction.
   */
  wordOf(key: TxidKey): number {
    const { hash } = key
    return this.#partOf(hash).tableOf(key, hash)?.wordOf(key, hash) ?? 0
  }

  /** The branch digest of a key in this bucket. */
  digestOf(key: TxidKey): number {
    const { hash } = key
    return this.#partOf(hash).tableOf(key, hash)!.digestOf(key, hash)
  }

  /** Adds a transaction that is not in the bucket yet. */
  add(key: TxidKey, word: number, branchDigest: number): void {
    assert(word !== 0, 'a finished transaction has an outcome')
    const { hash } = key
    if (this.#count === UNDIVIDED_MAX) this.#divide()
    const part = this.#partOf(hash)
    assert(part.tables.length === 1 || part.tableOf(key, hash) === undefined, 'a transaction finishes once')
    part.add(key, hash, word, branchDigest)
    this.#count++
    this.#addToSums(key, word, branchDigest)
  }

  /** The present entries. These tables are never written again, and new entries go to others. */
  freeze(): FrozenSlots[] {
    const frozen: FrozenSlots[] = []
    for (const part of this.#parts) {
      for (const table of part.tables) if (table.count > 0) frozen.push(table.words)
      part.isFrozen = part.tables.at(-1)!.count > 0
    }
    return frozen
  }

  /** Sets `key` to each entry's txid and calls `visit`. Stops when it returns false. */
  visit(key: TxidKey, visit: (word: number, branchDigest: number) => boolean): boolean {
    return this.#parts.every(({ tables }) => tables.every((table) => table.visit(key, visit)))
  }

  /** Checks each entry with `check`, that lookups find it, and the count and sums. @throws InvariantError */
  validate(check: (key: TxidKey) => void): void {
    const fresh = new OutcomeBucket()
    const key = new TxidKey()
    this.visit(key, (word, branchDigest) => {
      check(key)
      assert(this.wordOf(key) === word, '6: an entry is found under its txid')
      fresh.add(key, word, branchDigest)
      return true
    })
    assert(fresh.count === this.#count, "6: a bucket's count is that of its entries")
    assert(
      fresh.sumLow === this.#sumLow && fresh.sumHigh === this.#sumHigh,
      "6: a bucket's sums are those of its entries",
    )
    for (const { tables } of this.#parts) for (const table of tables) table.validate()
  }

  #partOf(hash: number): BucketPart {
    return this.#parts.length === 1 ? this.#parts[0]! : this.#parts[hash >>> (32 - PART_BITS)]!
  }

  #addToSums({ w0, w1, w2, w3 }: TxidKey, word: number, branchDigest: number): void {
    const hasher = new Hasher()
    hasher.word(w0)
    hasher.word(w1)
    hasher.word(w2)
    hasher.word(w3)
    hasher.word(word)
    hasher.word(branchDigest)
    this.#sumLow = (this.#sumLow + mix32(hasher.low)) | 0
    this.#sumHigh = (this.#sumHigh + mix32(hasher.high)) | 0
  }

  #divide(): void {
    const before = this.#parts
    this.#parts = Array.from({ length: 2 ** PART_BITS }, () => new BucketPart())
    const key = new TxidKey()
    for (const { tables } of before) {
      for (const table of tables) {
        table.visit(key, (word, branchDigest) => {
          const { hash } = key
          this.#partOf(hash).add(key, hash, word, branchDigest)
          return true
        })
      }
    }
  }
}

function joined(tables: readonly OutcomeSlots[]): OutcomeSlots {
  // Allocated at full size: the entries arrive in the order of their slots, and would fill only the beginning of a
  // smaller table.
  const all = new OutcomeSlots(tables.reduce((count, table) => count + table.count, 0))
  const key = new TxidKey()
  for (const table of tables) {
    table.visit(key, (word, branchDigest) => {
      all.add(key, key.hash, word, branchDigest)
      return true
    })
  }
  return all
}
