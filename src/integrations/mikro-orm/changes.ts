// What a flush would write. MikroORM's `computeChangeSets()` can't be used for this, because it runs `onUpdate` and alters entities.
import { isDeepStrictEqual } from 'node:util'
import {
  type Collection,
  changedValuesOf,
  type Entity,
  entityIn,
  isNew,
  isReadonly,
  type Manager,
  type Relation,
  relationsOf,
  type UnitOfWork,
} from './internals.ts'

/** The name of a property and its new value, or what happens to the whole entity. */
export type Change = readonly [string, unknown] | 'insert' | 'orphan' | 'invalid'

/** Takes linear time, although a collection has one change for each item. */
export function without(changes: readonly Change[], others: readonly Change[]): readonly Change[] {
  if (changes.length === 0 || others.length === 0) return changes
  const byKey = Map.groupBy(others, keyOf)
  return changes.filter((change) => !byKey.get(keyOf(change))?.some((other) => isDeepStrictEqual(other, change)))
}

function keyOf(change: Change): unknown {
  return typeof change === 'string' ? change : (entityIn(change[1] as Entity) ?? change[0])
}

/** The entities that a flush would compare, and the new ones that it would reach from them. */
export function reachableIn(em: Manager): Set<Entity> {
  const work = em.getUnitOfWork(false)
  const entities = new Set([...work.getIdentityMap(), ...work.getPersistStack(), ...work.getOrphanRemoveStack()])
  for (const entity of entities) {
    for (const relation of relationsOf(entity))
      for (const target of cascadedFrom(entity, relation)) if (isNew(target)) entities.add(target)
  }
  return entities
}

function cascadedFrom(entity: Entity, { name, kind, cascade }: Relation): readonly Entity[] {
  if (kind === '1:m' && !cascade?.some((each) => each === 'persist' || each === 'all')) return []
  const value = Reflect.get(entity, name)
  const target = entityIn(value)
  return target === undefined ? (value?.getItems?.(false) ?? []) : [target]
}

export function changesOf(em: Manager, entity: Entity, relations = relationsOf(entity)): readonly Change[] {
  const work = em.getUnitOfWork(false)
  if (isReadonly(entity) || work.getRemoveStack().has(entity)) return []
  if (work.getOrphanRemoveStack().has(entity)) return isNew(entity) ? [] : ['orphan']
  if (isNew(entity)) return ['insert']
  try {
    return [...changedValuesOf(em, entity), ...relations.flatMap((each) => changedItemsOf(entity, each))]
  } catch {
    // A getter or a custom type has thrown, as it would in a flush.
    return ['invalid']
  }
}

function changedItemsOf(entity: Entity, { name, kind, mappedBy, fixedOrder, persist }: Relation): readonly Change[] {
  const collection: Collection | undefined = Reflect.get(entity, name)
  if (persist === false || collection?.getSnapshot === undefined || !collection.isDirty()) return []
  const [stored, items] = [collection.getSnapshot(), collection.getItems(false)]
  if (stored === undefined) return [[name, 'replaced']]
  // Its items hold the foreign keys.
  if (kind === '1:m') return []
  const [before, after] = [new Set(stored), new Set(items)]
  const changed = [...before, ...after].filter((item) => before.has(item) !== after.has(item))
  // Loading the inverse side repeats a change that the owning side already shows.
  if (mappedBy) return changed.filter((item) => !Reflect.get(item, mappedBy)?.isDirty?.()).map((item) => [name, item])
  if (changed.length > 0) return changed.map((item) => [name, item])
  return fixedOrder && items.some((item, at) => item !== stored[at]) ? [[name, items]] : []
}

export function entitiesOf(em: Manager): readonly Entity[] {
  return collectionsOf(em).flatMap((collection) => [...collection])
}

export function collectionsOf(em: Manager): readonly ReturnType<UnitOfWork['getIdentityMap']>[] {
  const work = em.getUnitOfWork(false)
  return [work.getIdentityMap(), work.getPersistStack(), work.getRemoveStack(), work.getOrphanRemoveStack()]
}

/** What `persist()` and `remove()` have queued. An entity stays in these stacks if a fork or `insert()` has written it. */
export function queuedIn(em: Manager): readonly Entity[] {
  const work = em.getUnitOfWork(false)
  return [...[...work.getPersistStack()].filter(isNew), ...[...work.getRemoveStack()].filter((each) => !isNew(each))]
}
