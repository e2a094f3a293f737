// Every private member of MikroORM that Concordat uses. Tested with 7.2.
import { Module } from 'node:module'
import { isDeepStrictEqual } from 'node:util'
import { DriverMissingError, missingMember } from '../../databases/sql/index.ts'

export interface Entity {
  /** A reference and an embeddable have this too. */
  readonly __meta: {
    readonly readonly?: boolean
    readonly class: object
    readonly primaryKeys: readonly string[]
    readonly root: { readonly discriminatorColumn?: string }
    readonly relations: readonly Relation[]
    readonly props: readonly Property[]
  }
  readonly __helper: {
    readonly entity: Entity
    readonly __initialized: boolean
    readonly __originalEntityData?: Record<string, unknown>
  }
}

export interface EntityEvent {
  readonly em: Manager
  readonly entity: Entity
}

export interface Property {
  readonly name: string
  readonly getter?: boolean
  readonly setter?: boolean
  readonly primary?: boolean
}

export interface Relation {
  readonly name: string
  readonly kind: string
  /** The owning side, if this is the inverse one. */
  readonly mappedBy?: string
  readonly fixedOrder?: boolean
  readonly persist?: boolean
  readonly cascade?: readonly string[]
}

export interface Collection {
  isDirty(): boolean
  getItems(checks: false): readonly Entity[]
  /** The stored items, or undefined if they were replaced without being loaded. */
  getSnapshot(): readonly Entity[] | undefined
}

export interface UnitOfWork {
  getIdentityMap(): Iterable<Entity> & { delete(entity: Entity): unknown }
  getPersistStack(): Set<Entity>
  getRemoveStack(): Set<Entity>
  getOrphanRemoveStack(): Set<Entity>
  getChangeSets(): readonly { readonly entity: Entity }[]
  getCollectionUpdates(): readonly { readonly owner: Entity }[]
}

export type ForkOptions = Partial<Record<'clear' | 'keepTransactionContext' | 'disableContextResolution', boolean>>

export interface Manager {
  readonly global: boolean
  readonly config: { get(key: string): unknown; getResultCacheAdapter(): object }
  fork(options?: ForkOptions): Manager
  getContext(validate?: boolean): Manager
  getUnitOfWork(useContext: false): UnitOfWork
  getEntityFactory(): { mergeData(meta: unknown, entity: Entity, ...rest: unknown[]): void }
  getTransactionContext(): object | undefined
  getComparator(): {
    prepareEntity(entity: Entity): Record<string, unknown>
    diffEntities(type: unknown, before: object, after: object): Record<string, unknown>
  }
  getEventManager(): {
    getSubscribers(): Iterable<object>
    registerSubscriber(subscriber: object): void
    dispatchEvent(event: string, args: EntityEvent, meta?: unknown): Promise<unknown>
  }
  getMetadata(): Iterable<{ readonly prototype?: object }>
  clear(): void
  flush(): Promise<void>
  rollback(): Promise<void>
  upsert(...args: unknown[]): Promise<Entity>
  upsertMany(...args: unknown[]): Promise<Entity[]>
  refresh(entity: Entity, options?: unknown): Promise<unknown>
  transactional(work: unknown, options?: { readonly propagation?: string }): Promise<unknown>
}

const MANAGER_SHAPE = {
  'em.getContext': 'function',
  'unitOfWork.getIdentityMap': 'function',
  'unitOfWork.getPersistStack': 'function',
  'unitOfWork.getRemoveStack': 'function',
  'unitOfWork.getOrphanRemoveStack': 'function',
  'unitOfWork.getChangeSets': 'function',
  'unitOfWork.getCollectionUpdates': 'function',
}
/** Only a stored entity has `__originalEntityData`, so that relies on the version. */
const ENTITY_SHAPE = { '__meta.props': 'object', '__meta.relations': 'object', '__helper.__initialized': 'boolean' }

export function assertSupported(orm: object, em: Manager): void {
  const untested = untestedVersionOf(orm)
  if (untested !== undefined) throw unsupportedVersion(`version ${untested}`)
  assertShape({ em, unitOfWork: em.getUnitOfWork(false) }, MANAGER_SHAPE)
  const prototype = [...em.getMetadata()].find((each) => each.prototype)?.prototype
  if (prototype !== undefined) assertShape(Object.create(prototype), ENTITY_SHAPE)
}

export function assertShape(root: unknown, shape: Readonly<Record<string, string>>): void {
  const missing = missingMember(root, shape)
  if (missing !== undefined) throw unsupportedVersion(`another version, without ${missing}`)
}

export function unsupportedVersion(got = 'another version'): DriverMissingError {
  return new DriverMissingError(
    `mikroOrm() needs MikroORM 7, from 7.2 on, but got ${got}. Install version 7 of all @mikro-orm packages.`,
  )
}

/**
 * An instance has no version, and `versionOf` can't see an ES module. So this resolves the package as the application
 * would, and checks that `orm` is of that copy.
 */
function untestedVersionOf(orm: object): string | undefined {
  for (const from of [process.argv[1], `${process.cwd()}/`]) {
    try {
      const load = Module.createRequire(from!)
      const { version } = load('@mikro-orm/core/package.json') as { readonly version: string }
      if (!version.startsWith('7.') && orm instanceof load('@mikro-orm/core').MikroORM) return version
    } catch {
      // A bundle has no package, and relies on the shape checks.
    }
  }
  return undefined
}

/** A subclass of the class of `root` that reports each use of an identity map. */
export function observingUses(root: Manager, onUse: (em: Manager) => void): new () => Manager {
  return class extends (root.constructor as new () => Manager) {
    // MikroORM validates the context in each method that uses the identity map. So does its constructor, before there is one.
    override getContext(validate = true): Manager {
      const em = super.getContext(validate)
      if (validate && this.getUnitOfWork(false) !== undefined) onUse(em)
      return em
    }
  }
}

/** The `EntityManager` that does the work of `em` in this async context. */
export const contextOf = (em: Manager, isUse: boolean): Manager => em.getContext(isUse)
export const propertiesOf = (entity: Entity): readonly Property[] => entity.__meta.props
export const relationsOf = (entity: Entity): readonly Relation[] => entity.__meta.relations
export const isReadonly = (entity: Entity): boolean => entity.__meta.readonly === true
/** The entity in the value of a relation, which may also be a `Reference` or a key. */
export const entityIn = (value?: Partial<Entity>): Entity | undefined => value?.__helper?.entity
const storedValuesOf = (entity: Entity): Record<string, unknown> | undefined => entity.__helper.__originalEntityData

/** An instance may have had no entities to check at startup. */
export function isInitialized({ __helper }: Entity): boolean {
  if (typeof __helper?.__initialized !== 'boolean') throw unsupportedVersion()
  return __helper.__initialized
}

export function isNew(entity: Entity): boolean {
  return isInitialized(entity) && storedValuesOf(entity) === undefined
}

/** The values that differ from the stored ones, by the comparison that a flush uses. */
export function changedValuesOf(em: Manager, entity: Entity): readonly [string, unknown][] {
  const meta = entity.__meta
  const stored = storedValuesOf(entity)
  if (stored === undefined) return []
  const comparator = em.getComparator()
  const values = comparator.prepareEntity(entity)
  const changed = Object.entries(comparator.diffEntities(meta.class, stored, values))
  if (changed.length === 0) return changed
  // A value that is converted differently each time, such as an encrypted one, always looks changed.
  const unstable = Object.keys(comparator.diffEntities(meta.class, values, comparator.prepareEntity(entity)))
  const computed = meta.props.filter(({ getter, setter }) => getter && !setter).map(({ name }) => name)
  const ignored = [...unstable, ...computed, ...meta.primaryKeys, meta.root.discriminatorColumn]
  return changed.filter(([name]) => !ignored.includes(name))
}

/** Whether a stored entity may differ from its row. Unlike `changedValuesOf`, it suspects values that cannot be compared. */
export function isDirty(em: Manager, entity: Entity): boolean {
  try {
    if (!isInitialized(entity)) return changedValuesOf(em, entity).length > 0
    const stored = storedValuesOf(entity)!
    const hasChangedCollection = Object.values(entity).some((value) => value?.isDirty?.() === true)
    const values = Object.entries(em.getComparator().prepareEntity(entity))
    return hasChangedCollection || values.some(([key, value]) => !isDeepStrictEqual(value ?? null, stored[key] ?? null))
  } catch {
    // A getter or a custom type has thrown, as it would in a flush.
    return true
  }
}

/** Loading an entity that is already initialized causes no event. */
export function interceptMerges(em: Manager, interceptor: (entity: Entity, merge: () => void) => void): void {
  const factory = em.getEntityFactory()
  assertShape({ factory }, { 'factory.mergeData': 'function' })
  const { mergeData } = Object.getPrototypeOf(factory)
  factory.mergeData = (...args) => interceptor(args[1], () => mergeData.apply(factory, args))
}
