import { systemClock, waitAtMost } from '../../../base/index.ts'
import type { AmbientTransaction } from '../context/ambient-transaction.ts'
import { ambience, ambientTransaction } from '../context/context.ts'
import { refuseLateWork } from '../context/late-work.ts'
import { refuse } from '../context/refuse.ts'
import type { Snapshot } from './snapshot.ts'
import { Undos, undoOnFailure } from './undos.ts'

/** How long the end of a failed attempt waits for its saves. Only the application's own hooks can delay one. */
const SAVES_WAIT_MS = 1_000

interface Entry {
  readonly snapshot: Snapshot
  /** The object's number of saves in `outside()` when the snapshot was taken. */
  readonly savesOutside: number | undefined
  /** An object that was only read is not restored as a whole, because other requests may share it. */
  isChanged: boolean
  /** The mutable values that the application got. */
  values?: Snapshot
  /** The object's number of marked changes when the snapshot was taken. */
  readonly marks: number
}

interface Attempt<T extends object> {
  readonly entries: WeakMap<T, Entry>
  readonly undos: Undos
  readonly saves: Map<Promise<unknown>, T>
}

/**
 * Undoes what a failed attempt did to the objects of an ORM. Otherwise a repeat would skip the save of an object that believes it is
 * saved, or apply `balance -= 10` twice.
 *
 * 1. An object gets the state that it had before the attempt first changed or saved it.
 * 2. If the attempt only read it, the values that it could change in place are restored, unless other code has marked a change since.
 * 3. What was saved in `outside()` is committed, so it is not undone.
 * 4. No transaction uses an object while a save of a failed attempt still runs.
 * 5. Code that outlives a failed attempt gets no chance to change an object, because nothing would undo that.
 */
export class Restorer<T extends object> {
  readonly #capture: (object: T) => Snapshot
  readonly #attempts = new WeakMap<AmbientTransaction, Attempt<T>>()
  readonly #scopes = new WeakMap<object, WeakMap<T, Entry>>()
  readonly #savesOutside = new WeakMap<T, number>()
  readonly #marks = new WeakMap<T, number>()
  readonly #late = new WeakSet<T>()
  readonly #building = new Set<T>()

  constructor(capture: (object: T) => Snapshot) {
    this.#capture = capture
  }

  /** Notes that `object` is being constructed or loaded. That is no change, and ends within this tick. */
  builds(object: T): void {
    if (this.#building.size === 0) queueMicrotask(() => this.#building.clear())
    this.#building.add(object)
  }

  /** Call this before the application gets a value that it can change in place. */
  reads(object: T, value: object): void {
    this.#checkLate(object, "a mutable value of an ORM's object was used")
    for (const entry of this.#entries(object).filter(({ isChanged }) => !isChanged)) {
      entry.values ??= entry.snapshot.another()
      entry.values.value(value)
    }
  }

  /** Call this whenever any code tells the ORM of a change, also outside of transactions. */
  marks(object: T): void {
    const count = this.#marks.get(object)
    if (count !== undefined) this.#marks.set(object, count + 1)
  }

  changes(object: T): void {
    ambientTransaction()?.checkScope()
    this.#checkLate(object, "an ORM's object was changed")
    for (const entry of this.#entries(object)) entry.isChanged = true
  }

  /** Call this before an operation that updates `objects` from the database, or marks them as saved. */
  willSave(objects: readonly T[]): void {
    const tx = ambientTransaction()
    for (const object of objects) {
      if (tx !== undefined && this.#late.has(object))
        throw refuse('a save of this object from a failed attempt is still running. Load the object again', tx)
      this.#building.delete(object)
      this.changes(object)
    }
  }

  /** Runs such an operation. */
  async saves<Result>(objects: readonly T[], save: () => Promise<Result>): Promise<Result> {
    const context = ambience()
    this.willSave(objects)
    const saving = save()
    const saves = typeof context === 'object' ? this.#attempts.get(context)?.saves : undefined
    const ends = objects.map((object) => {
      const ended = saving.then(ignore, ignore)
      saves?.set(ended, object)
      return ended
    })
    try {
      const result = await saving
      if (context === 'outside')
        for (const object of objects) this.#savesOutside.set(object, (this.#savesOutside.get(object) ?? 0) + 1)
      return result
    } finally {
      for (const ended of ends) saves?.delete(ended)
    }
  }

  /** The ORM itself changes an object that it builds or is still saving. */
  #checkLate(object: T, what: string): void {
    const tx = ambientTransaction()
    if (tx?.hasFailed !== true || tx.hooks !== undefined || this.#building.has(object) || this.#late.has(object)) return
    if (
      !this.#attempts
        .get(tx)
        ?.saves.values()
        .some((saved) => saved === object)
    )
      throw refuseLateWork(tx, what)
  }

  /** The object's state before the attempt first used it, and before the nested method around this call did. */
  #entries(object: T): readonly Entry[] {
    const tx = ambientTransaction()
    if (tx?.hooks === undefined || this.#building.has(object)) return []
    const { entries, undos } = this.#attempts.get(tx) ?? this.#begin(tx)
    const ofAttempt = this.#entryIn(entries, object, (undo) => undos.add(object, undo))
    if (tx.scope === undefined) return [ofAttempt]
    // After the method's rollback the attempt goes on, and may save the object again.
    const ofMethod = this.#scopes.getOrInsertComputed(tx.scope, () => new WeakMap())
    return [ofAttempt, this.#entryIn(ofMethod, object, (undo) => undoOnFailure(tx, object, undo))]
  }

  #entryIn(entries: WeakMap<T, Entry>, object: T, register: (undo: () => void) => void): Entry {
    const savesOutside = this.#savesOutside.get(object)
    const known = entries.get(object)
    if (known !== undefined && known.savesOutside === savesOutside) return known
    const marks = this.#marks.getOrInsert(object, 0)
    const entry = { snapshot: this.#capture(object), savesOutside, isChanged: false, marks }
    entries.set(object, entry)
    register(() => this.#restoreTo(entry, object))
    return entry
  }

  #restoreTo(entry: Entry | undefined, object: T): void {
    if (entry === undefined || entry.savesOutside !== this.#savesOutside.get(object)) return
    if (entry.isChanged) {
      entry.snapshot.restore()
      this.marks(object)
    } else if (entry.marks === this.#marks.get(object)) {
      entry.values?.restore()
    }
  }

  #begin(tx: AmbientTransaction): Attempt<T> {
    const attempt: Attempt<T> = { entries: new WeakMap(), undos: new Undos(), saves: new Map() }
    this.#attempts.set(tx, attempt)
    // A connection or a timer can keep the attempt's async context alive.
    tx.hooks!.afterCommit(() => this.#attempts.delete(tx))
    tx.hooks!.restoreOnFailure(() => this.#restore(attempt).finally(() => this.#attempts.delete(tx)))
    return attempt
  }

  async #restore({ entries, undos, saves }: Attempt<T>): Promise<void> {
    if (saves.size > 0) await waitAtMost(systemClock, SAVES_WAIT_MS, Promise.all(saves.keys()))
    undos.run()
    for (const object of new Set(saves.values())) {
      this.#late.add(object)
      const ends = [...saves].filter(([, saved]) => saved === object).map(([ended]) => ended)
      void Promise.all(ends).then(() => this.#late.delete(object) && this.#restoreTo(entries.get(object), object))
    }
  }
}

function ignore(): void {}
