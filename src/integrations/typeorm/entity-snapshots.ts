import type { OrmHooks } from '../../databases/sql/index.ts'

/** The parts of TypeORM's `EntityMetadata`. */
export interface EntityMetadata extends Embedding {
  readonly relations: readonly Relation[]
  readonly primaryColumns: readonly Column[]
  readonly childEntityMetadatas: readonly EntityMetadata[]
}

interface Embedding {
  readonly embeddeds: readonly (Embedding & { readonly propertyName: string })[]
}

interface Column {
  readonly relationMetadata?: unknown
  getEntityValue(entity: object): unknown
  setEntityValue(entity: object, value: unknown): void
}

interface Relation {
  readonly inverseEntityMetadata: EntityMetadata
  readonly isCascadeInsert: boolean
  readonly isCascadeUpdate: boolean
  readonly isCascadeRemove: boolean
  readonly isCascadeSoftRemove: boolean
  readonly isCascadeRecover: boolean
  /** Does not load a lazy relation. */
  getEntityValue(entity: object): unknown
}

/** The entities of each attempt that have a snapshot. */
const saved = new WeakMap<OrmHooks, WeakSet<object>>()

/**
 * If the attempt fails, resets an entity and those that it cascades to, to their state before the attempt first passed them to TypeORM.
 * Otherwise a repeated `remove` would skip an entity whose id is cleared, a listener would hash a password twice, and `save` would keep
 * the id and the version of a row that does not exist.
 */
export function restoreOnFailure(hooks: OrmHooks, root: unknown, rootMetadata: EntityMetadata): void {
  const known = saved.get(hooks) ?? new WeakSet()
  saved.set(hooks, known)
  // Iterating over a Map also visits the entries that are added meanwhile.
  const reached = new Map([[root, rootMetadata]])
  for (const [entity, declared] of reached) {
    if (!isObject(entity)) continue
    for (const metadata of [declared, ...declared.childEntityMetadatas]) {
      if (!known.has(entity)) snapshot(hooks, entity, metadata)
      for (const relation of metadata.relations.filter(cascades))
        for (const related of [relation.getEntityValue(entity)].flat())
          reached.set(related, relation.inverseEntityMetadata)
    }
    known.add(entity)
  }
}

function cascades(relation: Relation): boolean {
  const { isCascadeInsert, isCascadeUpdate, isCascadeRemove, isCascadeSoftRemove, isCascadeRecover } = relation
  return isCascadeInsert || isCascadeUpdate || isCascadeRemove || isCascadeSoftRemove || isCascadeRecover
}

function snapshot(hooks: OrmHooks, entity: object, metadata: EntityMetadata): void {
  // An id may be an accessor of a private field, which is not among the properties.
  for (const column of metadata.primaryColumns.filter(({ relationMetadata }) => relationMetadata === undefined)) {
    const id = column.getEntityValue(entity)
    hooks.restoreOnFailure(() => column.getEntityValue(entity) === id || column.setEntityValue(entity, id))
  }
  snapshotProperties(hooks, entity, metadata)
}

function snapshotProperties(hooks: OrmHooks, object: object, { embeddeds }: Embedding): void {
  const properties = Object.getOwnPropertyDescriptors(object)
  hooks.restoreOnFailure(() => {
    for (const key of Reflect.ownKeys(object)) if (!Object.hasOwn(properties, key)) Reflect.deleteProperty(object, key)
    Object.defineProperties(object, properties)
  })
  for (const embedded of embeddeds) {
    const value: unknown = Reflect.get(object, embedded.propertyName)
    if (isObject(value)) snapshotProperties(hooks, value, embedded)
  }
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
