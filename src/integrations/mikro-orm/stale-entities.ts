// What a failed attempt leaves in entities: rules 2 and 3 of unit-of-work.ts.
import { type AmbientTransaction, ambientTransaction, refuse } from '../../databases/sql/index.ts'
import { collectionsOf, entitiesOf, isRemoved, withCascaded } from './changes.ts'
import { isDirty } from './dirty-check.ts'
import {
  type Entity,
  entityIn,
  forgetStoredValue,
  isEmbeddable,
  isInitialized,
  isNew,
  type Manager,
  managerOf,
  propertiesOf,
  storedValuesOf,
} from './internals.ts'
import { hasLostChanges, noteAssignment, resetWatch, watchContent } from './lost-changes.ts'

export const STALE =
  'an entity of MikroORM is out of date, because a transaction that used it has failed; ' +
  'call em.fork() in the callback, and load or create the entity there, or call em.clear() and load it again'

const stale = new WeakSet<Entity>()
/** The stale entities with changes of a failed attempt that no flush has taken yet, or whose insertion was rolled back. */
const unflushed = new WeakSet<Entity>()
/** The stale entities whose stored values a failed attempt has written. */
const rolledBack = new WeakSet<Entity>()

export const isStale = (entity: Entity): boolean => stale.has(entity)

export function freshEntitiesOf(em: Manager, tx: AmbientTransaction): readonly Entity[] {
  const entities = entitiesOf(em)
  if (entities.some((entity) => stale.has(entity)) || hasLostChanges(em)) throw refuse(STALE, tx)
  return entities
}

export function hasStaleChanges(em: Manager): boolean {
  const isChanged = (entity: Entity): boolean => isRemoved(em, entity) || isDirty(em, entity)
  const entities = withCascaded(entitiesOf(em), (target) => isNew(target) || stale.has(target))
  return [...entities].some((entity) => unflushed.has(entity) && isChanged(entity)) || hasLostChanges(em)
}

/**
 * @param older the entities from before the failed attempt, and whether each was initialized
 * @param flushed those that it wrote, and whether each was new
 */
export function markStale(
  em: Manager,
  older: ReadonlyMap<Entity, boolean>,
  flushed: ReadonlyMap<Entity, boolean>,
): void {
  for (const [entity, wasNew] of flushed) {
    stale.add(entity)
    rolledBack.add(entity)
    // An update would match no row.
    if (wasNew) unflushed.add(entity)
  }
  for (const [entity, wasInitialized] of older) {
    if (isRemoved(em, entity) || isDirty(em, entity)) unflushed.add(entity)
    if (unflushed.has(entity) || isInitialized(entity) !== wasInitialized) stale.add(entity)
  }
}

export function detachAdded(em: Manager, older: { has(entity: Entity): boolean }, tx: AmbientTransaction): void {
  const detached = new Set<Entity>()
  for (const collection of collectionsOf(em)) {
    for (const entity of [...collection].filter((each) => !older.has(each))) {
      collection.delete(entity)
      if (storedValuesOf(entity) !== undefined) detached.add(entity)
    }
  }
  for (const entity of detached) detach(em, entity, tx)
  if (tx.isStrict === true) watchContent(em, detached)
}

/** A flush reaches a detached entity only by a cascade, so an assignment to one that the callback has kept could be lost. */
function detach(em: Manager, entity: Entity, failed: AmbientTransaction): void {
  stale.add(entity)
  if (isDirty(em, entity)) unflushed.add(entity)
  const wasChanged = unflushed.has(entity) || rolledBack.has(entity)
  for (const property of propertiesOf(entity)) {
    const own = Object.getOwnPropertyDescriptor(entity, property.name)
    if (own?.configurable !== true) continue
    // A change to an inverse collection shows only in its items.
    const isSuspect = wasChanged || Boolean(property.mappedBy)
    let value: unknown = own.value
    Object.defineProperty(entity, property.name, {
      get() {
        if (own.get !== undefined) value = own.get.call(entity)
        if (isSuspect && canChangeInPlace(value)) refuseRepeatOf(failed)
        return value
      },
      set(next: unknown) {
        const tx = ambientTransaction()
        if (tx !== undefined) throw refuse(STALE, tx)
        noteAssignment(em, entity)
        // Otherwise the value that the attempt wrote would not count as a change.
        if (rolledBack.has(entity)) forgetStoredValue(entity, property.name)
        value = next
        own.set?.call(entity, next)
      },
    })
  }
}

function canChangeInPlace(value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false
  return entityIn(value) === undefined || isEmbeddable(value)
}

/** A retry that made the same change in place again would leave no trace. */
function refuseRepeatOf(failed: AmbientTransaction): void {
  const tx = ambientTransaction()
  const isRetry = tx !== failed && tx?.attempt?.isRepeat === true && tx.attempt.callback === failed.attempt?.callback
  if (isRetry && tx.isStrict === true && tx.transaction !== undefined) throw refuse(STALE, tx)
}

export async function refreshStale<T>(em: Manager, entity: Entity, refresh: () => Promise<T>): Promise<T> {
  const orphans = (managerOf(entity) ?? em).getUnitOfWork(false).getOrphanRemoveStack()
  const before = new Set(orphans)
  const result = await refresh()
  // It has replaced the detached targets of relations with new objects for the same rows, and a flush would delete those rows.
  for (const orphan of orphans) if (stale.has(orphan) && !before.has(orphan)) orphans.delete(orphan)
  if (!isRemoved(em, entity)) unflushed.delete(entity)
  rolledBack.delete(entity)
  resetWatch(em, entity)
  return result
}
