import { setTimeout as sleep } from 'node:timers/promises'
import type { Context, Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import { describeError, replied } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { transact } from './calls.ts'

const MODEL = 'model Booking {\n id Int @id\n who String\n @@map("bookings")\n}'
const IMPATIENT = { maxWait: 1, timeout: 600_000 }
/** Longer than the `maxWait` of `IMPATIENT`. */
const HOLD_MS = 20

/** A transaction of Prisma waits for the branch's session, which another one holds for longer than its `maxWait`. */
async function maxWait(interpreter: Interpreter, context: Context): Promise<void> {
  const prisma = interpreter.app.databases[SIDE].orm.handle
  const held = Promise.withResolvers<void>()
  const holder = prisma.$transaction(async () => {
    held.resolve()
    await sleep(HOLD_MS)
  })
  await Promise.race([held.promise, holder])
  const waiter = replied((reply) => {
    const data = interpreter.newRow(SIDE, reply, context)
    return prisma.$transaction((trx: Untyped) => trx.booking.create({ data }), IMPATIENT)
  })
  await Promise.all([interpreter.track(holder), interpreter.track(waiter)])
}

/** Concordat must refuse the second client. */
async function besideProtected(interpreter: Interpreter, shared: 'adapter' | 'pool'): Promise<void> {
  const { concordat, load } = interpreter.app
  const { Client, newAdapter } = await loadPrisma(interpreter)
  const adapter = newAdapter()
  const first = (await load('prisma')).protectPrisma(new Client({ adapter }))
  const second = new Client({ adapter: shared === 'adapter' ? adapter : newAdapter() })
  try {
    await transact(interpreter, (data) => first.booking.create({ data }))
    const data = interpreter.newRow(SIDE, { state: 'failed' }, {})
    await concordat
      .transaction({ attempts: 1 }, () => second.booking.create({ data }))
      .catch((error) => /protect/.test(describeError(error)) || Promise.reject(error))
  } finally {
    await Promise.all([first.$disconnect(), second.$disconnect()])
  }
}

/** All adapters of one result use the same pool. */
async function loadPrisma({ app }: Interpreter): Promise<{ Client: Untyped; newAdapter(): unknown }> {
  const { prismaClass } = await import('../../../support/prisma-client.ts')
  const { resource } = app.databases[SIDE]
  if (app.setup.cell.server === 'postgres') {
    const { PrismaPg } = await import('@prisma/adapter-pg')
    return { Client: prismaClass('postgresql', MODEL), newAdapter: () => new PrismaPg(resource.pool) }
  }
  const { PrismaMariaDb } = await import('@prisma/adapter-mariadb')
  const pool = (await app.load('prisma')).mariadbPool(resource)
  return { Client: prismaClass('mysql', MODEL), newAdapter: () => new PrismaMariaDb(pool) }
}

export const PRISMA_SETUP = {
  adapter: (interpreter: Interpreter) => besideProtected(interpreter, 'adapter'),
  pool: (interpreter: Interpreter) => besideProtected(interpreter, 'pool'),
}
export const PRISMA_WORK = { maxWait }
