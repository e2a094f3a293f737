import { BLANK, type Client, type Manager, type Row, type Untyped, type Work } from './client.ts'
import { impatientSubscriber, type Joined, type Joining } from './integration.ts'
import { transactionalMethods } from './typeorm-transactional.ts'

/** If a lazy relation fails to load, TypeORM leaves a derived promise unhandled, which ends the process even without Concordat. */
class Handled extends Promise<Untyped> {
  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then(resolved?: Untyped, rejected?: Untyped): Promise<Untyped> {
    const derived = super.then(resolved, rejected)
    Promise.prototype.then.call(derived, undefined, () => {})
    return derived
  }
}

/** Like a cache in Redis, it does not roll back. */
function resultCache(): object {
  const entries = new Map<string, unknown>()
  return {
    connect() {},
    disconnect() {},
    isExpired: () => false,
    getFromCache: ({ query }: Untyped) => entries.get(query),
    storeInCache: (entry: Untyped) => entries.set(entry.query, entry),
  }
}

/** TypeORM with query builders, batches, lazy relations, subscribers, and entities that precede or outlive an attempt. */
export async function joinTypeOrm({ stack, name, createPool, load }: Joining): Promise<Joined> {
  const { DataSource, EntitySchema }: Untyped = await import('typeorm')
  const { currentTransaction } = await load('concordat')
  const columns = { id: { type: Number, primary: true }, who: { type: String } }
  const Booking = new EntitySchema({ name: 'Booking', tableName: 'bookings', columns })
  class Linked {}
  const self = { type: 'many-to-one', target: 'Linked', lazy: true, joinColumn: { name: 'id' } }
  const linked = new EntitySchema({
    name: 'Linked',
    target: Linked,
    tableName: 'bookings',
    columns,
    relations: { self },
  })
  const original = createPool()
  function Pool(): unknown {
    return original
  }
  const options = { type: stack.server, driver: { Pool, createPool: Pool }, entities: [Booking, linked] }
  const source = await new DataSource({ ...options, cache: { provider: resultCache } }).initialize()
  const loadRelation = source.relationLoader.load.bind(source.relationLoader)
  source.relationLoader.load = (...args: unknown[]) => Handled.resolve(loadRelation(...args))
  const rollbackListeners = new WeakMap<object, (() => unknown)[]>()
  source.subscribers.push(impatientSubscriber(currentTransaction), {
    afterTransactionRollback({ queryRunner }: Untyped) {
      const listener = rollbackListeners.get(queryRunner)?.pop()
      return listener && queryRunner.query('select 1').then(listener)
    },
    beforeTransactionCommit: ({ queryRunner }: Untyped) => queryRunner.data.beforeCommit?.(),
    // Generates an id, as a sequence would.
    beforeInsert({ entity }: Untyped) {
      entity.id ??= entity.nextId
    },
    afterInsert: ({ entity }: Untyped) => entity.afterInsert?.(),
    // Encodes a value, as one would hash a password. A value that is encoded twice is blank again.
    beforeUpdate({ entity }: Untyped) {
      entity.who = [...entity.who].reverse().join('')
    },
  })

  /** The entity that each program saved last, for its next attempt. */
  const drafts = new Map<string, { readonly tx: unknown; readonly draft: object }>()
  async function saveDraft({ id, who }: Row, save: (draft: object) => Promise<unknown>): Promise<void> {
    const tx = currentTransaction()
    const last = tx === undefined ? undefined : drafts.get(who)
    const draft = last !== undefined && last.tx !== tx && drafts.delete(who) ? last.draft : { who }
    await save(Object.assign(draft, { nextId: id }))
    if (tx !== undefined) drafts.set(who, { tx, draft })
  }
  /** A copy of the row -1 that some program has loaded, and the one that each program has taken. */
  let spare: Row | undefined
  const olders = new Map<string, { readonly tx: unknown; readonly older: Row }>()
  /** Once in each attempt, a relative change such as `balance -= 10` turns it into the new row. */
  function changeOlder({ id, who }: Row): Row | undefined {
    const tx = currentTransaction()
    const last = olders.get(who)
    const older = last?.older ?? (id % 2 === 0 ? spare : undefined)
    if (tx === undefined || last?.tx === tx || older === undefined) return undefined
    if (older === spare) spare = undefined
    olders.set(who, { tx, older })
    return Object.assign(older, { id: older.id + id + 1, who })
  }
  async function saveBatch(manager: Untyped, row: Row): Promise<void> {
    // A lazy relation never loads in a transaction of TypeORM.
    if (manager.queryRunner === undefined) await (await manager.findOneByOrFail(Linked, { id: -1 })).self
    const existing = await manager.findOneByOrFail(Booking, { id: -1 })
    await manager.getRepository(Booking).save([{ ...existing }, { ...row }], { chunk: 1 })
    spare = existing
  }
  /** The values of each update, which all attempts share. */
  const updates = new WeakMap<object, object>()
  function update(manager: Untyped, { id }: Row, key: object): Promise<unknown> {
    const values = updates.getOrInsert(key, { who: BLANK })
    if (id % 2 === 0) return manager.update(Booking, id, values)
    return manager.createQueryBuilder().update(Booking).set(values).where({ id }).execute()
  }
  function saveOnRunner(row: Row, work: Work): Promise<unknown> {
    const runner = source.createQueryRunner()
    const afterInsert = () => work(clientOf(runner.manager))
    return runner.manager.save(Booking, { ...row, afterInsert }).finally(() => runner.release())
  }
  function newManager(): Manager {
    const find = (id: number) => source.manager.findOne(Booking, { where: { id }, cache: true })
    const save = (row: Row) => source.manager.insert(Booking, { ...row })
    return { remember: (row) => save(row).then(() => find(row.id)), find, save }
  }
  const entry = await load('typeorm')
  const runMethod = transactionalMethods(source, name, entry)
  const clientOf = (manager: Untyped): Client => ({
    handle: manager,
    newManager,
    saveOnRunner,
    onRollback: (listener) => void rollbackListeners.set(manager.queryRunner, [listener]),
    beforeCommit: (beforeCommit) => void Object.assign(manager.queryRunner.data, { beforeCommit }),
    method: (options, work) => runMethod(options, () => work(clientOf(source.manager))),
    edit: async (row, key) => () => update(manager, row, key),
    insert(row, style, permitAbort) {
      if (style === 'query') return manager.insert(Booking, { ...row })
      if (style === 'callback') return saveBatch(manager, row)
      const older = permitAbort && changeOlder(row)
      if (older !== undefined) {
        permitAbort?.()
        return manager.save(Booking, older)
      }
      if (style !== 'text') return saveDraft(row, (draft) => manager.save(Booking, draft))
      return saveDraft(row, (draft) => manager.createQueryBuilder().insert().into(Booking).values(draft).execute())
    },
    sql: (text) => manager.query(text),
    transaction: (work) => manager.transaction((inner: Untyped) => work(clientOf(inner))),
  })
  const resource = entry.typeorm(source, { name })
  return { resource, orm: clientOf(source.manager), original, close: () => source.destroy() }
}
