/** A row. It is immutable: a change stores a new one. */
export type Row = Readonly<Record<string, string | number>>

/**
 * One row: its committed value, the uncommitted value of its writer, and the transactions that wait for it.
 *
 * 1. Only the holder of the lock has a pending value.
 * 2. No transaction waits for a free lock.
 */
export class Cell {
  readonly table: Table
  readonly key: string | number
  committed: Row | undefined
  holder: StoreTransaction | undefined
  hasPending = false
  /** Meaningful only with `hasPending`. */
  pending: Row | undefined
  readonly waiters: StoreTransaction[] = []

  constructor(table: Table, key: string | number) {
    this.table = table
    this.key = key
  }
}

/** A table with at most one unique column. Without one, its rows have hidden numbers as keys. */
export class Table {
  readonly name: string
  readonly cells = new Map<string | number, Cell>()
  readonly #keyColumn: string | undefined
  #nextRowId = 1

  constructor(name: string, keyColumn: string | undefined) {
    this.name = name
    this.#keyColumn = keyColumn
  }

  /** The cell of a key. It is created if necessary, because a missing row can be locked too. */
  cell(key: string | number): Cell {
    const known = this.cells.get(key)
    if (known !== undefined) return known
    const cell = new Cell(this, key)
    this.cells.set(key, cell)
    return cell
  }

  /** The cell for a new row. */
  placeFor(row: Row): Cell {
    return this.cell(this.#keyColumn === undefined ? this.#nextRowId++ : row[this.#keyColumn]!)
  }

  /** Removes an unused cell. */
  tidy(cell: Cell): void {
    if (cell.committed === undefined && cell.holder === undefined) this.cells.delete(cell.key)
  }
}

interface Undo {
  readonly cell: Cell
  readonly hadPending: boolean
  readonly pending: Row | undefined
}

/**
 * The changes of one transaction in the store.
 *
 * 1. It holds the lock of every row that it changed.
 * 2. It waits for at most one row at a time. A prepared transaction waits for none.
 */
export class StoreTransaction {
  readonly id: number
  readonly undos: Undo[] = []
  readonly locked: Cell[] = []
  waitsFor: Cell | undefined
  /** Replaces the server's limit. */
  lockTimeoutMs: number | undefined
  isPrepared = false
  isOver = false

  constructor(id: number) {
    this.id = id
  }

  /** The row that the transaction sees: its own change, or the committed value. */
  sees(cell: Cell | undefined): Row | undefined {
    return cell?.holder === this && cell.hasPending ? cell.pending : cell?.committed
  }

  /** Changes or removes a row. The transaction must hold its lock. */
  write(cell: Cell, row: Row | undefined): void {
    this.undos.push({ cell, hadPending: cell.hasPending, pending: cell.pending })
    cell.hasPending = true
    cell.pending = row
  }

  /** Undoes all changes but the first `kept`. Locks stay. */
  undo(kept = 0): void {
    while (this.undos.length > kept) {
      const { cell, hadPending, pending } = this.undos.pop()!
      cell.hasPending = hadPending
      cell.pending = pending
    }
  }
}
