import { type Change, changesOf, queuedIn, reachableIn, without } from './changes.ts'
import { type Entity, type EntityEvent, interceptMerges, isInitialized, isNew, type Manager } from './internals.ts'

/** The changes that need no flush. They are kept for the whole attempt, because forks can share entities. */
const exemptions = new WeakMap<object, WeakMap<Entity, readonly Change[]>>()
const watched = new WeakSet<object>()

/**
 * Finds the changes that an attempt has forgotten to flush in one `EntityManager`. A change does not count if it is older than the
 * attempt's first use of the `EntityManager`, or if a load, a flush or a transaction of MikroORM has left it behind.
 *
 * An assignment causes no event. So one that precedes the first use looks the same inside the callback as before it, and one beside a
 * flush looks like the work of a hook. MikroORM itself may take the latter for stored; this check never alters what it writes.
 */
export class FlushRequirement {
  readonly #em: Manager
  readonly #older: WeakMap<Entity, readonly Change[]>
  readonly #exempt: WeakMap<Entity, readonly Change[]>
  readonly #exemptQueued: WeakSet<Entity>
  readonly #olderPersisted: WeakSet<Entity>

  constructor(em: Manager, attempt: object) {
    this.#em = em
    this.#older = new WeakMap([...reachableIn(em)].map((entity) => [entity, changesOf(em, entity)]))
    this.#exempt = exemptions.getOrInsertComputed(attempt, () => new WeakMap())
    this.#exemptQueued = new WeakSet(queuedIn(em))
    this.#olderPersisted = new WeakSet(em.getUnitOfWork(false).getPersistStack())
  }

  /** The entities that need a flush. */
  forgotten(): readonly Entity[] {
    const orphans = this.#em.getUnitOfWork(false).getOrphanRemoveStack()
    const queued = queuedIn(this.#em).filter((entity) => !this.#exemptQueued.has(entity) && !orphans.has(entity))
    return [...queued, ...[...reachableIn(this.#em)].filter((entity) => this.isChanged(entity))]
  }

  isChanged(entity: Entity): boolean {
    // `persist()` asks for the older changes too.
    const isPersisted = this.#em.getUnitOfWork(false).getPersistStack().has(entity) && !this.#olderPersisted.has(entity)
    const older = isPersisted ? [] : (this.#older.get(entity) ?? [])
    return without(changesOf(this.#em, entity), [...older, ...(this.#exempt.get(entity) ?? [])]).length > 0
  }

  exemptChanges(entity: Entity): void {
    this.#exempt.set(entity, changesOf(this.#em, entity))
  }

  exemptAll(except: ReadonlySet<Entity> = new Set()): void {
    for (const entity of queuedIn(this.#em)) if (!except.has(entity)) this.#exemptQueued.add(entity)
    for (const entity of reachableIn(this.#em)) if (!except.has(entity)) this.exemptChanges(entity)
  }

  /** Exempts whatever `flush` leaves. An entity that it deletes looks new to the other forks that have it. */
  flushing(flush: () => Promise<void>): Promise<void> {
    const before = reachableIn(this.#em)
    return flush().finally(() => {
      for (const entity of new Set([...before, ...reachableIn(this.#em)])) this.exemptChanges(entity)
    })
  }

  /** Exempts the values that a further load of an entity changes. */
  merging(entity: Entity, merge: () => void): void {
    const before = changesOf(this.#em, entity, [])
    merge()
    const merged = without(changesOf(this.#em, entity, []), before)
    if (merged.length > 0) this.#exempt.set(entity, [...(this.#exempt.get(entity) ?? []), ...merged])
  }

  /** Refreshing a relation can make an orphan of its previous target. Programs refresh in loops, so this skips the other entities. */
  async refreshing<T>(entity: Entity, refresh: () => Promise<T>): Promise<T> {
    const orphans = this.#em.getUnitOfWork(false).getOrphanRemoveStack()
    const before = new Set(orphans)
    const result = await refresh()
    for (const each of [entity, ...orphans]) if (!before.has(each)) this.exemptChanges(each)
    return result
  }

  /** Exempts what `work` leaves, except in the entities that needed a flush before it. */
  exempting<T>(work: () => Promise<T>): Promise<T> {
    const before = new Set(this.forgotten())
    return work().finally(() => this.exemptAll(before))
  }
}

/** An entity can differ from its row as soon as it is loaded, because of a constructor, a setter or a hook. */
export function exemptLoads(manager: Manager, requirementOf: (em: Manager) => FlushRequirement | undefined): void {
  interceptMerges(manager, (entity, merge) => {
    const requirement = requirementOf(manager)
    return requirement === undefined ? merge() : requirement.merging(entity, merge)
  })
  const events = manager.getEventManager()
  if (watched.has(events)) return
  watched.add(events)
  events.registerSubscriber({
    onInit({ em, entity }: EntityEvent): void {
      if (isInitialized(entity) && !isNew(entity)) requirementOf(em)?.exemptChanges(entity)
    },
  })
  // After a query builder, `onLoad` is delayed until the next query. A subscriber would also exempt the changes in between.
  const dispatch = events.dispatchEvent.bind(events)
  events.dispatchEvent = (event, args, meta) => {
    const requirement = event === 'onLoad' ? requirementOf(args.em) : undefined
    if (requirement === undefined || requirement.isChanged(args.entity)) return dispatch(event, args, meta)
    return dispatch(event, args, meta).finally(() => requirement.exemptChanges(args.entity))
  }
}
