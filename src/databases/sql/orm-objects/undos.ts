import type { AmbientTransaction } from '../context/ambient-transaction.ts'

/**
 * Functions that undo changes to objects. Each lives only as long as its object, so an import in chunks does not fill the heap. An object
 * that the application has dropped needs no undo, because no retry can use it.
 */
export class Undos {
  readonly #byObject = new WeakMap<object, (() => void)[]>()
  #objects: WeakRef<object>[] = []
  #pruneAt = 1_024

  add(object: object, undo: () => void): void {
    if (!this.#byObject.has(object)) this.#objects.push(new WeakRef(object))
    this.#byObject.getOrInsert(object, []).push(undo)
    if (this.#objects.length < this.#pruneAt) return
    this.#objects = this.#objects.filter((each) => each.deref() !== undefined)
    this.#pruneAt = 2 * this.#objects.length + 1_024
  }

  /** The last one first. */
  run(): void {
    for (const object of this.#objects.toReversed())
      for (const undo of this.#byObject.get(object.deref()!)?.toReversed() ?? []) undo()
  }
}

/** The latest undos of each attempt, and the nested method to which they belong. */
const latest = new WeakMap<AmbientTransaction, { readonly scope: object | undefined; readonly undos: Undos }>()

/** Calls `undo` if the attempt fails, or the nested method around this call. It does not keep `object` alive. */
export function undoOnFailure(tx: AmbientTransaction, object: object, undo: () => void): void {
  if (tx.hooks === undefined) return
  const known = latest.get(tx)
  if (known === undefined) tx.onRelease(() => latest.delete(tx))
  const undos = known !== undefined && known.scope === tx.scope ? known.undos : beginUndos(tx)
  undos.add(object, undo)
}

function beginUndos(tx: AmbientTransaction): Undos {
  const undos = new Undos()
  latest.set(tx, { scope: tx.scope, undos })
  tx.hooks!.restoreOnFailure(() => undos.run())
  return undos
}
