// Prisma in its own idioms. The style of a write chooses one.
import { bookingClient } from '../../support/prisma-client.ts'
import type { Stack } from '../matrix.ts'
import type { Style } from '../program.ts'
import type { Client, Row, Untyped } from './client.ts'

let tick: Promise<void> | undefined

/** All concurrent callers continue in one tick, as they do after they have awaited a shared promise. */
function sharedTick(): Promise<void> {
  tick ??= new Promise<void>(setImmediate).then(() => {
    tick = undefined
  })
  return tick
}

/** MySQL cannot prepare a string of several statements. Those without values go the way of the adapter's option `useTextProtocol`. */
function allowingStrings(target: Untyped): Untyped {
  return {
    ...target,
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
  const transactionOptions = { maxWait: 600_000, timeout: 600_000 }
  const root = bookingClient(isPostgres ? 'postgresql' : 'mysql', { adapter, transactionOptions })
  const setTenant = (): unknown =>
    isPostgres ? root.$executeRaw`select set_config('app.tenant', 'one', true)` : root.$queryRaw`select 1`
  // The recipe for row-level security.
  const $allOperations = async ({ args, query }: Untyped): Promise<unknown> =>
    (await root.$transaction([setTenant(), query(args)]))[1]
  const secured = root.$extends({ query: { $allModels: { $allOperations } } })
  integration.protectPrisma(root)

  const write = (db: Untyped, data: Row, style: Style): PromiseLike<unknown> => {
    if (style === 'prepared') return db.booking.upsert({ where: { id: data.id }, create: data, update: {} })
    if (db !== root || style === 'events') return db.booking.create({ data })
    if (style === 'text') return secured.booking.create({ data })
    return root.$transaction([root.booking.create({ data }), root.booking.findUnique({ where: { id: data.id } })])
  }
  const writeAndFind = async (db: Untyped, data: Row, style: Style): Promise<void> => {
    await sharedTick()
    await write(db, data, style)
    await sharedTick()
    // An error of the read says nothing about the write.
    const found = await db.booking.findUnique({ where: { id: data.id } }).catch(() => undefined)
    if (found === null) throw new Error(`findUnique() does not see the write ${data.id} of its own caller`)
  }
  // The oracle expects one statement for this style. In MySQL, `create` has a transaction of its own.
  const writeOnce = (db: Untyped, data: Row): PromiseLike<unknown> =>
    isPostgres ? db.booking.create({ data }) : db.$executeRaw`insert into bookings values (${data.id}, ${data.who})`
  const clientOf = (db: Untyped): Client => ({
    handle: db,
    insert: (data, style) => (style === 'query' ? writeOnce(db, data) : writeAndFind(db, data, style)),
    sql: (text) => db.$executeRawUnsafe(text),
    transaction: (work) => db.$transaction((trx: Untyped) => work(clientOf(trx))),
  })
  await root.$connect()
  return clientOf(root)
}
