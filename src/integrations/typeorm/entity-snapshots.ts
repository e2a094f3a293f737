import { type AmbientTransaction, Snapshot, undoOnFailure } from '../../databases/sql/index.ts'

/** The parts of TypeORM's `EntityMetadata`. */
export interface EntityMetadata extends Embedding {
  readonly relations: readonly Relation[]
  readonly columns: readonly Column[]
  readonly primaryColumns: readonly Column[]
  readonly childEntityMetadatas: readonly EntityMetadata[]
  create(runner?: unknown, options?: { readonly fromDeserializer?: boolean }): object
}

interface Embedding {
  readonly embeddeds: readonly (Embedding & { readonly propertyName: string })[]
}

interface Column {
  readonly isPrimary: boolean
  readonly relationMetadata?: unknown
  getEntityValue(entity: object): unknown
  setEntityValue(entity: object, value: unknown): void
}

export interface Relation {
  readonly inverseEntityMetadata: EntityMetadata
  readonly isCascadeInsert: boolean
  readonly isCascadeUpdate: boolean
  readonly isCascadeRemove: boolean
  readonly isCascadeSoftRemove: boolean
  readonly isCascadeRecover: boolean
  /** Does not load a lazy relation. */
  getEntityValue(entity: object): unknown
}

export type Entities = ReadonlyMap<object, EntityMetadata>

/** The entities of each attempt or nested method that have a snapshot. */
const saved = new WeakMap<object, WeakSet<object>>()

/**
 * If the attempt fails, resets `entities` to their state before the attempt first passed them to TypeORM.
 * Otherwise a repeated `remove` would skip an entity whose id is cleared, a listener would hash a password twice, and `save` would keep
 * the id and the version of a row that does not exist.
 */
export function restoreOnFailure(tx: AmbientTransaction, entities: Entities): void {
  const known = saved.getOrInsertComputed(tx.scope ?? tx, () => new WeakSet())
  for (const [entity, declared] of entities) {
    if (!known.has(entity)) for (const metadata of withChildren(declared)) snapshot(tx, entity, metadata)
    known.add(entity)
  }
}

/** `roots`, and the entities that they reach through the relations that `follows` accepts. */
export function reachedFrom(roots: Entities, follows: (relation: Relation) => boolean = cascades): Entities {
  // Iterating over a Map also visits the entries that are added meanwhile.
  const reached = new Map(roots)
  for (const [entity, declared] of reached) {
    for (const relation of withChildren(declared).flatMap(({ relations }) => relations.filter(follows)))
      for (const related of [relation.getEntityValue(entity)].flat().filter(isObject))
        reached.set(related, relation.inverseEntityMetadata)
  }
  return reached
}

/** With table inheritance, an entity may be of a subclass of its declared type. */
export function withChildren(metadata: EntityMetadata): readonly EntityMetadata[] {
  return [metadata, ...metadata.childEntityMetadatas]
}

function cascades(relation: Relation): boolean {
  const { isCascadeInsert, isCascadeUpdate, isCascadeRemove, isCascadeSoftRemove, isCascadeRecover } = relation
  return isCascadeInsert || isCascadeUpdate || isCascadeRemove || isCascadeSoftRemove || isCascadeRecover
}

function snapshot(tx: AmbientTransaction, entity: object, metadata: EntityMetadata): void {
  // An id may be an accessor of a private field, which is not among the properties.
  for (const column of metadata.primaryColumns.filter(({ relationMetadata }) => relationMetadata === undefined)) {
    const id = column.getEntityValue(entity)
    undoOnFailure(tx, entity, () => column.getEntityValue(entity) === id || column.setEntityValue(entity, id))
  }
  snapshotProperties(tx, entity, metadata)
}

function snapshotProperties(tx: AmbientTransaction, object: object, { embeddeds }: Embedding): void {
  const shallow = new Snapshot(() => true)
  shallow.properties(object)
  undoOnFailure(tx, object, () => shallow.restore())
  for (const embedded of embeddeds) {
    const value: unknown = Reflect.get(object, embedded.propertyName)
    if (isObject(value)) snapshotProperties(tx, value, embedded)
  }
}

export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
