import type { Context, Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import type { Reply } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { fail, ignorePlanned, write } from './calls.ts'
import { expectUnsupported, lacking } from './releases.ts'

/** The objects of one class of Sequelize lack a member. */
async function joinWithout(interpreter: Interpreter, type: 'Model' | 'Transaction', member: string): Promise<void> {
  const { load, setup, environment } = interpreter.app
  const { Sequelize }: Untyped = await import('sequelize')
  const Changed = lacking(Sequelize[type], member)
  const Release: Untyped = Object.defineProperty(class extends Sequelize {}, type, { value: Changed })
  const kind = setup.cell.server === 'postgres' ? 'postgres' : 'mysql'
  const wrap = (await load(kind))[kind]
  const sequelize = new Release(environment.urls[SIDE].replace(/^mariadb/, 'mysql'), { logging: false })
  await expectUnsupported(interpreter, member, () => wrap(sequelize, { name: 'other' })).finally(() =>
    sequelize.close(),
  )
}

/** Another request inserts the row after `findOrCreate` has looked for it. */
async function findOrCreate(interpreter: Interpreter, context: Context): Promise<void> {
  const { databases, outside } = interpreter.app
  const { orm, pool } = databases[SIDE]
  const { Booking } = orm.root.models
  const reply: Reply = { state: 'failed' }
  const row = interpreter.newRow(SIDE, reply, {})
  Booking.addHook('beforeCreate', 'rival', async () => {
    await outside(() => pool.insert(row, 'query'))
    reply.state = 'done'
  })
  await Booking.findOrCreate({ where: { id: row.id }, defaults: row }).finally(() =>
    Booking.removeHook('beforeCreate', 'rival'),
  )
  await write(interpreter, orm, context)
}

/** A nested method changes and saves an instance, and fails. Its caller saves the instance again. */
async function nested(interpreter: Interpreter, context: Context): Promise<void> {
  const { databases, nestedMethod } = interpreter.app
  const booking = databases[SIDE].orm.newEntity!()
  await nestedMethod(async () => {
    booking.set(interpreter.newRow(SIDE, { state: 'failed' }, context))
    await booking.save()
    fail()
  }).catch(ignorePlanned)
  await booking.save()
}

export const SEQUELIZE_SETUP = {
  instance: (interpreter: Interpreter) => joinWithout(interpreter, 'Model', '_changed'),
  transaction: (interpreter: Interpreter) => joinWithout(interpreter, 'Transaction', 'name'),
}
export const SEQUELIZE_WORK = { findOrCreate, nested }
