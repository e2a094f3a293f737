import type { Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import { isRefusal } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { fail, ignorePlanned } from './calls.ts'
import { expectUnsupported, lacking } from './releases.ts'

/** Documents lack a member that holds their state. */
async function document(interpreter: Interpreter): Promise<void> {
  const { Mongoose, Document }: Untyped = (await import('mongoose')).default
  const release = Object.assign(new Mongoose(), { Document: lacking(Document, '$isNew') })
  await withConnection(interpreter, release, async (connection, join) => {
    await connection.asPromise()
    await expectUnsupported(interpreter, '$isNew', join)
  })
}

/** The application does not await the connection. Mongoose 8 would buffer writes, and send them outside of their transaction. */
async function opening(interpreter: Interpreter): Promise<void> {
  await withConnection(interpreter, (await import('mongoose')).default, (_, join) =>
    expectUnsupported(interpreter, 'an open connection', join),
  )
}

async function withConnection(
  { app }: Interpreter,
  mongoose: Untyped,
  use: (connection: Untyped, join: () => unknown) => Promise<void>,
): Promise<void> {
  const { mongooseDatabase } = await app.load('mongoose')
  const connection = mongoose.createConnection(app.environment.urls[SIDE], { monitorCommands: true })
  await use(connection, () => mongooseDatabase(connection, { name: 'other' })).finally(async () => {
    await connection.asPromise()
    await connection.destroy()
  })
}

/** A transaction changes a mixed path in place, and fails before `markModified()`. The next one reads that path. */
async function unmarked(interpreter: Interpreter): Promise<void> {
  const { concordat, databases } = interpreter.app
  const { orm } = databases[SIDE]
  const { root: connection } = orm
  const schema = new connection.base.Schema({ content: {} }, { autoCreate: false, autoIndex: false })
  const cart = (connection.models.Cart ?? connection.model('Cart', schema)).hydrate({ content: { rows: [] } })
  const add = (): void => {
    cart.content.rows.push(interpreter.newRow(SIDE, { state: 'failed' }, {}))
    fail()
  }
  await concordat.transaction({ attempts: 1 }, add).catch(ignorePlanned)
  const checkOut = async (): Promise<void> => {
    for (const row of cart.content.rows) await orm.insert(row, 'query')
  }
  await concordat.transaction({ attempts: 1 }, checkOut).catch((error) => isRefusal(error) || Promise.reject(error))
}

export const MONGOOSE_SETUP = { document, opening }
export const MONGOOSE_WORK = { unmarked }
