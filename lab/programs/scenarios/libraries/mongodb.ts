import type { Interpreter } from '../../interpreter.ts'
import { BLANK, type Untyped } from '../../stacks/client.ts'
import { isRefusal, PlannedError, type Reply, replied } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { fail, ignorePlanned } from './calls.ts'

const FIRST_OPERATIONS = 8

/** The first operations of a transaction run in parallel. Without the driver's internals, that may abort it. */
async function parallel(interpreter: Interpreter): Promise<void> {
  const { concordat, setup } = interpreter.app
  await replied((reply) =>
    concordat.transaction({ attempts: 1 }, () => Promise.all(insertInParallel(interpreter, reply))),
  ).catch((error) => setup.cell.internals === 'off' || Promise.reject(error))
}

function insertInParallel(interpreter: Interpreter, reply: Reply): Promise<void>[] {
  const { pool } = interpreter.app.databases[SIDE]
  const insert = async (): Promise<void> => void (await pool.insert(interpreter.newRow(SIDE, reply, {}), 'query'))
  return Array.from({ length: FIRST_OPERATIONS }, () => interpreter.track(insert()))
}

/** The last attempt saves a change of a Mongoose document, and fails. A later save must not store that change. */
async function aborted(interpreter: Interpreter): Promise<void> {
  const { concordat, databases } = interpreter.app
  const { pool, resource } = databases[SIDE]
  const { id, who } = interpreter.newRow(SIDE, { state: 'failed' }, {})
  await pool.insert({ id, who: BLANK }, 'query')
  const mongoose: Untyped = (await import('mongoose')).default
  const schema = new mongoose.Schema({ _id: Number, who: String }, { autoCreate: false, autoIndex: false })
  const booking = await mongoose
    .createConnection()
    .setClient(pool.root)
    .model('Booking', schema, 'bookings')
    .findById(id)
  await concordat
    .transaction({ attempts: 1 }, async () => {
      await booking.set({ who }).save(await resource.sessionOptions())
      fail()
    })
    .catch(ignorePlanned)
  await booking.save()
}

/** Each attempt changes and saves an older document. Without internals, Concordat can't restore it, and must refuse the retry. */
async function retried(interpreter: Interpreter): Promise<void> {
  const { concordat, databases, setup } = interpreter.app
  const { pool } = databases[SIDE]
  let attempts = 0
  await replied(async (reply) => {
    const row = interpreter.newRow(SIDE, reply, {})
    await pool.insert({ ...row, who: BLANK }, 'query')
    const save = await pool.edit!(row, { isSaved: true })
    await concordat.transaction({ attempts: 2 }, async () => {
      await save()
      if (++attempts === 1) throw new PlannedError(true)
    })
  }).catch((error) => (setup.cell.internals === 'off' && isRefusal(error)) || Promise.reject(error))
}

export const MONGODB_WORK = { parallel }
export const MONGOOSE_CLIENT = { aborted, retried }
