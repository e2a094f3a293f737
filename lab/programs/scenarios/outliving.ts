// Objects of MongoDB and Mongoose that outlive an attempt.
import type { Interpreter } from '../interpreter.ts'
import { BLANK } from '../stacks/client.ts'
import { isRefusal, PlannedError, replied } from '../trace.ts'
import { SIDE } from './operations.ts'

/** Closes a cursor after its transaction has committed. */
async function cursor(interpreter: Interpreter): Promise<void> {
  const { concordat, databases } = interpreter.app
  const { pool } = databases[SIDE]
  let close = async (): Promise<unknown> => undefined
  await replied((reply) =>
    concordat.transaction({ attempts: 1 }, async () => {
      await pool.insert(interpreter.newRow(SIDE, reply, {}), 'query')
      close = await pool.openCursor!()
    }),
  )
  await close()
}

/** Each attempt changes and saves an older document. Without internals, Concordat can't restore it, and must refuse the retry. */
async function document(interpreter: Interpreter): Promise<void> {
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

export const OUTLIVING = { cursor, document }
