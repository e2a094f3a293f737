// TypeORM does not track changes. So of an entity that is older than the attempt, it is unknown which changes the attempt made, and
// no snapshot can undo them: a retry would repeat `balance -= 10`, or skip the save behind `if (!order.isPaid)`.
import { inspect } from 'node:util'
import type { Txid } from '../../base/index.ts'
import { type AmbientTransaction, ambientTransaction, refuse, undoOnFailure } from '../../databases/sql/index.ts'
import { type Entities, type EntityMetadata, withChildren } from './entity-snapshots.ts'

/** The attempt that loaded an entity, or saved it first. */
const origins = new WeakMap<object, Txid | 'outside'>()
/** The values with which an attempt first saved a new entity. Only a second attempt with the same object shows that it is older. */
const firstSaves = new WeakMap<object, { readonly txid: Txid; readonly values: string }>()

const OLDER =
  'the transaction cannot be retried, because it saves an entity of TypeORM that was loaded or saved before the attempt, ' +
  'and would repeat or skip its changes; load the entity in the callback'
const CHANGED =
  'a retry saves the same entity of TypeORM as the failed attempt, but with other values, so it may have repeated a change; ' +
  'create the entity in the callback'

/** Unlike the event `afterLoad`, this can't be switched off for a query. */
export function noteLoads(metadatas: readonly EntityMetadata[]): void {
  for (const metadata of metadatas) {
    const create = metadata.create.bind(metadata)
    metadata.create = (runner, options) => {
      const entity = create(runner, options)
      if (options?.fromDeserializer === true) origins.set(entity, ambientTransaction()?.txid ?? 'outside')
      return entity
    }
  }
}

/** An older entity may be written by the first attempt, which is then the last. @returns the error for a later attempt */
export function refuseOlder(tx: AmbientTransaction | undefined, written: Iterable<object>): Error | undefined {
  if (tx === undefined || [...written].every((entity) => (origins.get(entity) ?? tx.txid) === tx.txid)) return undefined
  // The failed attempt may have changed it without getting as far as the save.
  if (tx.attempt?.isRepeat === true) return refuse(OLDER, tx)
  return void tx.forbidRepeat(OLDER)
}

/** @returns an error if a retry saves a new entity with other values than the failed attempt */
export function noteSave(tx: AmbientTransaction | undefined, entities: Entities): Error | undefined {
  for (const [entity, metadata] of entities) {
    if (origins.has(entity)) continue
    origins.set(entity, tx?.txid ?? 'outside')
    if (tx === undefined) continue
    undoOnFailure(tx, entity, () => origins.delete(entity))
    const { txid, attempt } = tx
    const first = firstSaves.get(entity)
    if (first?.txid === txid || !(attempt?.isRepeat || attempt?.mayRepeat)) continue
    const values = valuesOf(entity, metadata)
    if (attempt.isRepeat && first !== undefined && first.values !== values) return refuse(CHANGED, tx)
    firstSaves.set(entity, { txid, values })
  }
  return undefined
}

/** A deep copy, as a string. It leaves out keys, because each attempt generates its own. */
function valuesOf(entity: object, declared: EntityMetadata): string {
  const values = withChildren(declared).map(({ columns, relations }) => [
    columns.filter((each) => !each.isPrimary && !each.relationMetadata).map((each) => each.getEntityValue(entity)),
    relations.map((each) => Object(each.getEntityValue(entity)).length),
  ])
  return inspect(values, { depth: null, maxArrayLength: null, maxStringLength: null })
}
