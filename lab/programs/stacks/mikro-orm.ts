import type { DetachedChange, EntityForm, Memory } from '../program.ts'
import { BLANK, type Client, type Entity, type Manager, type Row, type Untyped } from './client.ts'
import { impatientSubscriber, type Joined, type Joining } from './integration.ts'

/** MikroORM with batches, units of work, lazy references, subscribers, and an `EntityManager` that outlives an attempt. */
export async function joinMikroOrm({ stack, name, url, size, load }: Joining): Promise<Joined> {
  const library: Untyped = await (stack.server === 'postgres'
    ? import('@mikro-orm/postgresql')
    : import('@mikro-orm/mysql'))
  const { currentTransaction, outside } = await load('concordat')
  const properties = { id: { type: 'integer', primary: true, autoincrement: false }, who: { type: 'string' } }
  const Booking = new library.EntitySchema({ name: 'Booking', tableName: 'bookings', properties })
  /** A view of a booking that differs from its row as soon as it is loaded. */
  class Normalized {
    declare value: string | undefined
    get who(): string | undefined {
      return this.value
    }
    set who(value: string | undefined) {
      this.value = value?.toUpperCase()
    }
  }
  const who = { type: 'string', getter: true, setter: true }
  const view = { class: Normalized, tableName: 'bookings', properties: { ...properties, who } }
  /** A view of a booking that refers to it. */
  const target = { kind: 'm:1', entity: () => Booking, persist: false, nullable: true }
  const Link = new library.EntitySchema({
    name: 'Link',
    tableName: 'bookings',
    properties: { id: properties.id, target },
  })
  const Guest = new library.EntitySchema({ name: 'Guest', embeddable: true, properties: { who: { type: 'string' } } })
  const Embedding = new library.EntitySchema({
    name: 'Embedding',
    tableName: 'bookings',
    properties: { id: properties.id, guest: { kind: 'embedded', entity: () => Guest, prefix: false } },
  })
  /** Two views of a booking, of which the first owns the second. */
  const owned = {
    kind: '1:1',
    entity: (): Untyped => Owned,
    inversedBy: 'owner',
    fieldName: 'id',
    persist: false,
    orphanRemoval: true,
  }
  const Owner = new library.EntitySchema({
    name: 'Owner',
    tableName: 'bookings',
    properties: { id: properties.id, owned },
  })
  const Owned = new library.EntitySchema({
    name: 'Owned',
    tableName: 'bookings',
    properties: { ...properties, owner: { kind: '1:1', entity: () => Owner, mappedBy: 'owned' } },
  })
  const orm = await library.MikroORM.init({
    entities: [Booking, Link, Guest, Embedding, Owner, Owned, new library.EntitySchema(view)],
    discovery: { checkDuplicateTableNames: false },
    clientUrl: url,
    ensureDatabase: false,
    multipleStatements: true,
    pool: { min: 0, max: size },
    subscribers: [impatientSubscriber(currentTransaction)],
    // Without a name of its own, an instance would take the other database's transaction from the async context.
    contextName: crypto.randomUUID(),
  })
  const resource = await (await load('mikro-orm')).mikroOrm(orm, { name })
  const fork = (em = orm.em): Untyped => em.fork({ disableContextResolution: true, keepTransactionContext: true })
  const flush = (em: Untyped, row: Row): Promise<void> => em.persist(em.create(Booking, row)).flush()

  /** The `EntityManager` of each program's request while it is idle, and its last write. */
  const requests = new Map<string, { readonly em: Untyped; readonly tx: unknown; readonly id: number }>()
  async function inRequest(row: Row): Promise<void> {
    const tx = currentTransaction()
    if (tx === undefined) return flush(fork(), row)
    const last = requests.get(row.who)
    requests.delete(row.who)
    const em = last?.em ?? fork()
    // Finds or creates: a booking of the failed attempt must not count.
    if (last === undefined || last.tx === tx || (await em.findOne(Booking, last.id)) === null) await flush(em, row)
    requests.set(row.who, { em, tx, id: row.id })
  }
  async function afterLazyLoad(em: Untyped, row: Row): Promise<void> {
    await em.getReference(Booking, -1, { wrapped: true }).load()
    await flush(em, row)
  }
  async function edit(em: Untyped, { id, who }: Row, isSaved: boolean): Promise<() => Promise<void>> {
    const reader = fork(em)
    for (const fields of id % 3 === 0 ? [['id'], ['*']] : []) await reader.find(Normalized, { id }, { fields })
    // Its change precedes the transaction's first use of the EntityManager.
    const isOlder = !isSaved && id % 2 === 0
    const booking = await (isOlder ? outside(() => em.map(Booking, { id, who: BLANK })) : em.findOneOrFail(Booking, id))
    booking.who = who
    if (isOlder) em.persist(booking)
    return () => em.flush()
  }
  const kept = new WeakMap<object, { readonly em: Untyped; readonly booking: Untyped }>()
  async function editKept({ id, who }: Row, operation: object): Promise<() => Promise<void>> {
    const em = kept.get(operation)?.em ?? fork()
    const booking = kept.get(operation)?.booking ?? (await em.findOneOrFail(Embedding, id))
    booking.guest.who = who
    kept.set(operation, { em, booking })
    return () => em.flush()
  }
  function newEntity(): Entity {
    const em = fork()
    const booking = em.create(Booking, { who: '' })
    return { set: (row) => em.assign(booking, row), save: async () => booking.id && em.flush() }
  }
  /** It is loaded by `set`, so a failed attempt detaches it. */
  function newStored(form: EntityForm): Entity {
    const em = fork()
    let booking: Untyped
    let isSaving = false
    return {
      set({ id, who }) {
        const first = em.merge(Booking, { id: -id, who: BLANK })
        booking = form === 'reference' ? em.getReference(Booking, id) : em.merge(Booking, { id, who: BLANK })
        booking.who = who
        if (form === 'unreadable')
          Object.defineProperty(first, 'who', { get: () => (isSaving ? BLANK : JSON.parse('')) })
      },
      async save() {
        isSaving = true
        await fork().insert(Booking, { id: booking.id, who: BLANK })
        if (form === 'cascaded') em.persist(Object.assign(em.merge(Link, { id: booking.id }), { target: booking }))
        else em.persist(booking)
        await em.flush()
      },
    }
  }
  function newLoaded(id: number): Entity {
    const em = fork()
    const booking = em.merge(Booking, { id, who: BLANK })
    const save = async (): Promise<void> => {
      await fork().insert(Booking, { id, who: BLANK })
      await em.flush()
    }
    return { set: (row) => Object.assign(booking, row), save }
  }
  async function keep({ id, who }: Row, change: DetachedChange): Promise<() => Promise<void>> {
    const em = fork()
    await (change === 'inserted' ? flush(em, { id, who: BLANK }) : em.insert(Booking, { id, who: BLANK }))
    if (change === 'refreshed') return keepOwner(em, { id, who })
    const booking = await em.findOneOrFail(change === 'embedded' ? Embedding : Booking, id)
    const save = (): Promise<void> => {
      Object.assign(booking.guest ?? booking, { who })
      if (id % 2 === 0) em.persist(booking)
      return em.flush()
    }
    if (change === 'inserted') return save
    if (change === 'repeated') await save()
    return () => fork().insert(Booking, { id, who: BLANK }).then(save)
  }
  async function keepOwner(em: Untyped, { id, who }: Row): Promise<() => Promise<void>> {
    const owner = await em.findOneOrFail(Owner, id, { populate: ['owned'] })
    return async () => {
      await fork().insert(Booking, { id, who: BLANK })
      await em.refresh(owner, { populate: ['owned'] })
      await em.flush()
      await fork().nativeUpdate(Booking, id, { who })
    }
  }
  function newManager(memory: Memory): Manager {
    const em = fork()
    const find = (id: number) => em.findOne(Booking, id, { cache: memory === 'cached' && 600_000 })
    const remember = async (row: Row): Promise<unknown> => {
      if (memory === 'queued') return em.create(Booking, row)
      if (memory === 'upserted') return em.upsert(Booking, { ...row })
      return em.insert(Booking, { ...row }).then(() => find(row.id))
    }
    return { remember, find, save: (row) => flush(em, row) }
  }
  const clientOf = (em?: Untyped): Client => ({
    handle: em,
    newEntity,
    newStored,
    newLoaded,
    keep,
    newManager,
    edit: (row, operation) => (operation.isKept ? editKept(row, operation) : edit(fork(em), row, operation.isSaved)),
    persist: (row) => (em ?? fork()).create(Booking, row),
    insert(row, style) {
      if (style === 'query') return (em ?? fork()).insert(Booking, { ...row })
      if (style === 'text' && row.id % 2 === 0) return (em ?? fork()).insertMany(Booking, [{ ...row }])
      if (style === 'callback') return afterLazyLoad(fork(em), row)
      return em === undefined ? inRequest(row) : flush(fork(em), row)
    },
    sql: (text) => (em ?? fork()).execute(text),
    transaction: (work) => (em ?? fork()).transactional((inner: Untyped) => work(clientOf(inner))),
  })
  return { resource, orm: clientOf(), close: () => orm.close() }
}
