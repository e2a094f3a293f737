import { systemClock, waitAtMost } from '../../../base/index.ts'
import type { AmbientTransaction } from '../context/ambient-transaction.ts'
import { ambience, ambientTransaction } from '../context/context.ts'
import { refuseLateWork } from '../context/late-work.ts'
import { refuse } from '../context/refuse.ts'
import { warnOnce } from '../warn-once.ts'
import { type Content, flatten, isSameContent } from './content.ts'
import { isMutable, type Snapshot } from './snapshot.ts'

/** How long the end of a failed attempt waits for its saves. Only the application's own hooks can delay one. */
const SAVES_WAIT_MS = 1_000

const UNMARKED =
  "a value of an ORM's object was changed in place during a transaction that failed, and that change could not be undone " +
  'because it was not marked yet. Load the object inside the callback'

interface Entry {
  readonly snapshot: Snapshot
  /** The object's number of saves in `outside()` when the snapshot was taken. */
  readonly savesOutside: number | undefined
  /** An object that was only read is not restored, because other requests may share it. */
  isChanged: boolean
  /** The mutable values that the application got, each with its content at that time. */
  readonly values: Map<object, Content>
  /** The object's number of marked changes when the snapshot was taken. */
  readonly marks: number
}

interface Attempt<T> {
  readonly entries: Map<T, Entry>
  readonly saves: Map<Promise<unknown>, T>
}

/**
 * Undoes what a failed attempt did to the objects of an ORM. Otherwise a repeat would skip the save of an object that believes it is
 * saved, or apply `balance -= 10` twice.
 *
 * 1. An object gets the state that it had before the attempt first changed or saved it.
 * 2. What was saved in `outside()` is committed, so it is not undone.
 * 3. No transaction uses an object while a save of a failed attempt still runs.
 * 4. Code that outlives a failed attempt must not change an object, because nothing would undo that.
 * 5. If an attempt only read an object, an unmarked change inside one of its values may be another request's. It is not undone, but no
 *    transaction may read that value again.
 */
export class Restorer<T extends object> {
  readonly #capture: (object: T) => Snapshot
  readonly #attempts = new WeakMap<AmbientTransaction, Attempt<T>>()
  readonly #scopes = new WeakMap<object, WeakMap<T, Entry>>()
  readonly #savesOutside = new WeakMap<T, number>()
  readonly #marks = new WeakMap<T, number>()
  /** The values of rule 5, with their earlier content. */
  readonly #suspects = new WeakMap<object, Content>()
  readonly #lateReads = new WeakSet<object>()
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
    this.#checkSuspect(value)
    if (this.#isLate(object)) this.#watchLateRead(value)
    for (const { isChanged, values } of this.#entries(object))
      if (!isChanged && !values.has(value)) values.set(value, contentOf(value))
  }

  /** Call this whenever any code tells the ORM of a change, also outside of transactions. */
  marks(object: T): void {
    const count = this.#marks.get(object)
    if (count !== undefined) this.#marks.set(object, count + 1)
  }

  changes(object: T): void {
    this.#checkLate(object)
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

  /** Runs such an operation. @param commitsAlone whether it is outside of the transaction, although not in `outside()` */
  async saves<Result>(objects: readonly T[], save: () => Promise<Result>, commitsAlone = false): Promise<Result> {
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
      if (context === 'outside' || commitsAlone)
        for (const object of objects) this.#savesOutside.set(object, (this.#savesOutside.get(object) ?? 0) + 1)
      return result
    } finally {
      for (const ended of ends) saves?.delete(ended)
    }
  }

  /** Without `strict` this only warns, because a retry that assigns the same value again is correct. */
  #checkSuspect(value: object): void {
    const [tx, before] = [ambientTransaction(), this.#suspects.get(value)]
    if (before === undefined || tx?.hooks === undefined) return
    if (isSameContent(before, contentOf(value))) this.#suspects.delete(value)
    else if (tx.isStrict === true) throw refuse(UNMARKED, tx)
    else warnOnce(UNMARKED)
  }

  /** Late code may read. If it changes the value in place, rule 5 applies. A change after this tick may be another request's. */
  #watchLateRead(value: object): void {
    if (this.#lateReads.has(value)) return
    this.#lateReads.add(value)
    const before = contentOf(value)
    queueMicrotask(() => {
      this.#lateReads.delete(value)
      this.#suspectIfChanged(value, before)
    })
  }

  #suspectIfChanged(value: object, before: Content): void {
    if (!isSameContent(before, contentOf(value))) this.#suspects.set(value, before)
  }

  #checkLate(object: T): void {
    const tx = ambientTransaction()
    tx?.checkScope()
    const refusal = this.#isLate(object) ? refuseLateWork(tx, "an ORM's object was changed") : undefined
    if (refusal !== undefined) throw refusal
  }

  /** Whether the caller has outlived a failed attempt. The ORM itself changes an object that it builds or is still saving. */
  #isLate(object: T): boolean {
    const tx = ambientTransaction()
    if (tx?.hasFailed !== true || tx.hooks !== undefined) return false
    const saved = [...(this.#attempts.get(tx)?.saves.values() ?? [])]
    return !this.#building.has(object) && !this.#late.has(object) && !saved.includes(object)
  }

  /** The object's state before the attempt first used it, and before the nested method around this call did. */
  #entries(object: T): readonly Entry[] {
    const tx = ambientTransaction()
    if (tx?.hooks === undefined || this.#building.has(object)) return []
    const ofAttempt = this.#entryIn((this.#attempts.get(tx) ?? this.#begin(tx)).entries, object)
    if (tx.scope === undefined) return [ofAttempt]
    const entries = this.#scopes.getOrInsertComputed(tx.scope, () => new WeakMap())
    const known = entries.get(object)
    const ofScope = this.#entryIn(entries, object)
    // After the method's rollback the attempt goes on, and may save the object again.
    if (ofScope !== known) tx.hooks.restoreOnFailure(() => this.#restoreTo(ofScope, object))
    return [ofAttempt, ofScope]
  }

  #entryIn(entries: Map<T, Entry> | WeakMap<T, Entry>, object: T): Entry {
    const savesOutside = this.#savesOutside.get(object)
    const known = entries.get(object)
    if (known !== undefined && known.savesOutside === savesOutside) return known
    const marks = this.#marks.get(object) ?? 0
    this.#marks.set(object, marks)
    const entry = { snapshot: this.#capture(object), savesOutside, isChanged: false, values: new Map(), marks }
    entries.set(object, entry)
    return entry
  }

  #restoreTo(entry: Entry | undefined, object: T): void {
    if (entry === undefined || entry.savesOutside !== this.#savesOutside.get(object)) return
    if (entry.isChanged) {
      entry.snapshot.restore()
      this.marks(object)
    } else if (entry.marks === this.#marks.get(object)) {
      for (const [value, before] of entry.values) this.#suspectIfChanged(value, before)
    }
  }

  #begin(tx: AmbientTransaction): Attempt<T> {
    const attempt: Attempt<T> = { entries: new Map(), saves: new Map() }
    this.#attempts.set(tx, attempt)
    // A connection or a timer can keep the attempt's async context alive.
    tx.hooks!.afterCommit(() => this.#attempts.delete(tx))
    tx.hooks!.restoreOnFailure(() => this.#restore(attempt).finally(() => this.#attempts.delete(tx)))
    return attempt
  }

  async #restore({ entries, saves }: Attempt<T>): Promise<void> {
    const restore = (object: T): void => this.#restoreTo(entries.get(object), object)
    if (saves.size > 0) await waitAtMost(systemClock, SAVES_WAIT_MS, Promise.all(saves.keys()))
    for (const object of [...entries.keys()].reverse()) restore(object)
    for (const object of new Set(saves.values())) {
      this.#late.add(object)
      const ends = [...saves].filter(([, saved]) => saved === object).map(([ended]) => ended)
      void Promise.all(ends).then(() => this.#late.delete(object) && restore(object))
    }
  }
}

function contentOf(value: object): Content {
  return flatten(value, (each) => (isMutable(each) ? undefined : []))
}

function ignore(): void {}
