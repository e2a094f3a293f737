// Changes to the entities that a failed attempt has detached. A flush would ignore them, so it is refused.
import { detached, isSameContent } from '../../databases/sql/index.ts'
import { type Change, changesOf, entitiesOf, reachableIn, withCascaded, without } from './changes.ts'
import { isDirty } from './dirty-check.ts'
import { contentOf, type Entity, isNew, type Manager } from './internals.ts'

/** The former entities of one `EntityManager`. Like its identity map, this keeps them until `clear()`. */
interface Watched {
  readonly assigned: Set<Entity>
  /** What the attempt has left in each. A change inside a JSON value, an embeddable or a collection calls no setter. */
  readonly snapshots: Map<Entity, { readonly content: readonly unknown[]; readonly changes: readonly Change[] }>
  /** The same entities, and the unsaved ones to which the attempt has linked them. */
  readonly known: WeakSet<Entity>
}

const watches = new WeakMap<Manager, Watched>()

function watchedOf(em: Manager): Watched {
  return watches.getOrInsertComputed(em, () => ({ assigned: new Set(), snapshots: new Map(), known: new WeakSet() }))
}

/** Only for `strict`, because a correct program may share a JSON value with an entity, and change it for other reasons. */
export function watchContent(em: Manager, entities: Iterable<Entity>): void {
  const { snapshots, known } = watchedOf(em)
  for (const entity of entities) {
    try {
      snapshots.set(entity, { content: contentOf(entity), changes: changesOf(em, entity) })
    } catch {
      // A getter has thrown, so no flush could save the entity.
    }
  }
  const readable = [...entities].filter((entity) => snapshots.has(entity))
  for (const entity of withCascaded(readable, isNew)) known.add(entity)
}

export function noteAssignment(em: Manager, entity: Entity): void {
  watchedOf(em).assigned.add(entity)
}

/** After a refresh, which does not attach the entity. */
export function resetWatch(em: Manager, entity: Entity): void {
  const watched = watches.get(em)
  watched?.assigned.delete(entity)
  if (watched?.snapshots.has(entity)) watchContent(em, [entity])
}

export function unwatchAll(em: Manager): void {
  watches.delete(em)
}

export function hasLostChanges(em: Manager): boolean {
  const watched = watches.get(em)
  // The getters of a detached entity may refuse a transaction.
  return watched !== undefined && detached(() => isAnyChanged(em, watched))
}

function isAnyChanged(em: Manager, { assigned, snapshots, known }: Watched): boolean {
  const attached = new Set(entitiesOf(em))
  const differs = (entity: Entity): boolean => isDirty(em, entity) || changesOf(em, entity, []).length > 0
  if ([...assigned].some((entity) => !attached.has(entity) && differs(entity))) return true

  const changed = [...snapshots.keys()].filter(
    (entity) => !attached.has(entity) && !isSameContent(snapshots.get(entity)!.content, contentOf(entity)),
  )
  if (changed.length === 0) return false
  // MikroORM also changes the content, when it loads a collection or updates the inverse side of a relation.
  if (changed.some((entity) => without(changesOf(em, entity), snapshots.get(entity)!.changes).length > 0)) return true
  const reachable = reachableIn(em)
  return [...withCascaded(changed, isNew)].some((entity) => !known.has(entity) && !reachable.has(entity))
}
