// What a failed attempt leaves in entities: rules 2 and 3 of unit-of-work.ts.
import { type AmbientTransaction, ambientTransaction, refuse, undoOnFailure } from '../../databases/sql/index.ts'
import { collectionsOf, entitiesOf, queuedIn } from './changes.ts'
import { type Entity, isDirty, isInitialized, isNew, type Manager, propertiesOf } from './internals.ts'

export const STALE =
  'an EntityManager of MikroORM or one of its entities is out of date, because a transaction that used it has failed; ' +
  'call em.fork() in the callback, and load or create the entity there, or call em.clear() and load it again'

/** The entities that may hold the work of a failed attempt. */
export const stale = new WeakSet<Entity>()

export function staleOnFailure(tx: AmbientTransaction, entity: Entity): void {
  undoOnFailure(tx, entity, () => stale.add(entity))
}

export function hasStaleEntity(em: Manager): boolean {
  return entitiesOf(em).some((entity) => stale.has(entity))
}

/** The entities that a flush may write. */
export function pendingIn(em: Manager): readonly Entity[] {
  return [...queuedIn(em), ...entitiesOf(em).filter((entity) => isNew(entity) || isDirty(em, entity))]
}

/** @param older the entities from before the failed work, and whether each was initialized */
export function detachAdded(em: Manager, older: WeakMap<Entity, boolean>, tx: AmbientTransaction): void {
  for (const entity of new Set(entitiesOf(em))) {
    if (!older.has(entity)) detach(em, entity, tx)
    else if (older.get(entity) !== isInitialized(entity)) stale.add(entity)
  }
}

/**
 * The transaction may go on with the same `EntityManager`, in a retry or after a nested method. Its flush would ignore a change to a
 * detached entity that it has kept, and a repeated assignment leaves no trace. So it can't assign, or get a value that it could change.
 */
function detach(em: Manager, entity: Entity, failed: AmbientTransaction): void {
  for (const collection of collectionsOf(em)) collection.delete(entity)
  if (isNew(entity)) return
  stale.add(entity)
  if (failed.transaction === undefined && failed.attempt?.mayRepeat !== true) return
  const check = (): void => {
    const tx = ambientTransaction()
    if (tx?.transaction !== undefined && (tx === failed || isRetryOf(failed, tx))) throw refuse(STALE, tx)
  }
  for (const { name, primary } of propertiesOf(entity)) {
    const own = Object.getOwnPropertyDescriptor(entity, name)
    if (own?.configurable !== true || primary) continue
    let value: unknown = own.value
    Object.defineProperty(entity, name, {
      get() {
        if (own.get !== undefined) value = own.get.call(entity)
        if (typeof value === 'object' && value !== null) check()
        return value
      },
      set(next: unknown) {
        check()
        value = next
        own.set?.call(entity, next)
      },
    })
  }
}

export function isRetryOf(failed: AmbientTransaction, { attempt }: AmbientTransaction): boolean {
  return attempt?.isRepeat === true && attempt.callback === failed.attempt?.callback
}
