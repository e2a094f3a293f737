import { assert } from '../../../../src/base/index.ts'
import type { Locks } from './locks.ts'
import { type Row, StoreTransaction, Table } from './table.ts'

/**
 * The rows of one database. It also stands for the server's disk: `crash` keeps committed and prepared changes, and
 * undoes the rest.
 */
export class Store {
  readonly #tables = new Map<string, Table>()
  readonly #running = new Set<StoreTransaction>()
  #lastId = 0

  /** @param keyColumn the unique column, if there is one */
  createTable(name: string, keyColumn?: string): void {
    this.#tables.set(name, new Table(name, keyColumn))
  }

  /** Adds committed rows to a table, without a transaction. */
  load(name: string, rows: readonly Row[]): void {
    for (const row of rows) this.table(name).placeFor(row).committed = row
  }

  table(name: string): Table {
    const table = this.#tables.get(name)
    assert(table !== undefined, 'statements name tables that are there')
    return table
  }

  begin(): StoreTransaction {
    this.#lastId += 1
    const tx = new StoreTransaction(this.#lastId)
    this.#running.add(tx)
    return tx
  }

  commit(tx: StoreTransaction, locks: Locks): void {
    this.#end(tx)
    for (const { cell } of tx.undos) {
      if (!cell.hasPending) continue
      cell.committed = cell.pending
      cell.hasPending = false
      cell.pending = undefined
    }
    locks.release(tx)
  }

  rollBack(tx: StoreTransaction, locks: Locks): void {
    this.#end(tx)
    tx.undo()
    locks.release(tx)
  }

  /** Undoes every change that is neither committed nor prepared. */
  crash(locks: Locks): void {
    locks.crash()
    for (const tx of this.#running) if (!tx.isPrepared) this.rollBack(tx, locks)
  }

  /** The committed rows of a table, in no particular order. */
  committedRows(name: string): Row[] {
    const rows: Row[] = []
    for (const { committed } of this.table(name).cells.values()) if (committed !== undefined) rows.push(committed)
    return rows
  }

  /** Locked rows, as `table/key`. */
  lockedRows(): string[] {
    const held: string[] = []
    for (const tx of this.#running) for (const { table, key } of tx.locked) held.push(`${table.name}/${key}`)
    return held
  }

  #end(tx: StoreTransaction): void {
    assert(!tx.isOver, 'a transaction ends once')
    assert(tx.waitsFor === undefined, 'a transaction does not end while one of its statements waits')
    tx.isOver = true
    this.#running.delete(tx)
  }
}
