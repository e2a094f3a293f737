// Prisma in its own idioms. The style of a write chooses one.
import type { Stack } from '../matrix.ts'
import type { Style } from '../program.ts'
import type { Client, Row, Untyped } from './client.ts'

const MODELS = `model Booking {\n id Int @id\n who String\n guest Guest @relation(fields: [id], references: [id])\n @@map("bookings")\n}
  model Guest {\n id Int @id\n who String\n booking Booking?\n @@map("guests")\n}`

/** Every third write is a guest with a nested booking. */
const isNested = ({ id }: Row): boolean => id % 3 === 0

let tick: Promise<void> | undefined

/** All concurrent callers continue in one tick, as they do after they have awaited a shared promise. */
function sharedTick(): Promise<void> {
  tick ??= new Promise(setImmediate).then(() => {
    tick = undefined
  })
  return tick
}

/** MySQL cannot prepare a string of several statements. Those without values go the way of the adapter's option `useTextProtocol`. */
function allowingStrings(target: Untyped): Untyped {
  const activate = Symbol.for('concordat.mariadbPool.2')
  return {
    ...target,
    [activate]: async () => allowingStrings(await target[activate]()),
    execute: (request: object, values: unknown[]) => target[values.length === 0 ? 'query' : 'execute'](request, values),
    getConnection: async () => allowingStrings(await target.getConnection()),
  }
}

/** @param integration `concordat/prisma` of the build under test */
export async function openPrisma(resource: Untyped, { server }: Stack, integration: Untyped): Promise<Client> {
  const isPostgres = server === 'postgres'
  const adapter = isPostgres
    ? new (await import('@prisma/adapter-pg')).PrismaPg(resource.pool)
    : new (await import('@prisma/adapter-mariadb')).PrismaMariaDb(allowingStrings(integration.mariadbPool(resource)))
  const { prismaClass } = await import('../../support/prisma-client.ts')
  const transactionOptions = { maxWait: 600_000, timeout: 600_000 }
  const root = new (prismaClass(isPostgres ? 'postgresql' : 'mysql', MODELS))({ adapter, transactionOptions })
  const setTenant = (): unknown =>
    isPostgres ? root.$executeRaw`select set_config('app.tenant', 'one', true)` : root.$queryRaw`select 1`
  // The recipe for row-level security.
  const $allOperations = async ({ args, query }: Untyped): Promise<unknown> =>
    (await root.$transaction([setTenant(), query(args)]))[1]
  const secured = root.$extends({ query: { $allModels: { $allOperations } } })
  // A hook that writes, as an audit log does.
  const count = ({ args }: Untyped): unknown => sharedTick().then(() => create(root, args.where))
  const audited = root.$extends({ query: { guest: { count } } })
  // Interactive transactions inherit this hook.
  const delay = ({ args, query }: Untyped): unknown => sharedTick().then(() => query(args))
  const delayed = root.$extends({ query: { guest: { $allOperations: delay } } })
  integration.protectPrisma(root)

  const create = (db: Untyped, data: Row): PromiseLike<unknown> =>
    isNested(data)
      ? db.guest.create({ data: { ...data, booking: { create: { who: data.who } } } })
      : db.booking.create({ data })
  const find = (db: Untyped, row: Row): Promise<unknown> =>
    isNested(row)
      ? db.guest.findUnique({ where: { id: row.id } }).booking()
      : db.booking.findUnique({ where: { id: row.id } })
  const write = (db: Untyped, data: Row, style: Style): PromiseLike<unknown> => {
    if (style === 'prepared' && !isNested(data))
      return db.booking.upsert({ where: { id: data.id }, create: data, update: {} })
    if (db !== root || style === 'prepared') return create(db, data)
    if (style === 'events') return data.id % 2 === 0 ? create(db, data) : audited.guest.count({ where: data })
    if (style === 'text') return create(secured, data)
    return root.$transaction([create(root, data), find(root, data)])
  }
  const writeAndFind = async (db: Untyped, data: Row, style: Style): Promise<void> => {
    await sharedTick()
    await write(db, data, style)
    await sharedTick()
    // An error of the read says nothing about the write.
    const found = await find(db, data).catch(() => undefined)
    if (found === null) throw new Error(`findUnique() does not see the write ${data.id} of its own caller`)
  }
  // The oracle expects one statement for this style. In MySQL, `create` has a transaction of its own.
  const writeOnce = (db: Untyped, data: Row): PromiseLike<unknown> =>
    isPostgres ? db.booking.create({ data }) : db.$executeRaw`insert into bookings values (${data.id}, ${data.who})`
  const clientOf = (db: Untyped): Client => ({
    handle: db,
    insert: (data, style) => (style === 'query' ? writeOnce(db, data) : writeAndFind(db, data, style)),
    lazy: (data) => writeOnce(db, data),
    sql: (text) => db.$executeRawUnsafe(text),
    transaction: (work) => (db === root ? delayed : db).$transaction((trx: Untyped) => work(clientOf(trx))),
  })
  await root.$connect()
  return clientOf(root)
}
