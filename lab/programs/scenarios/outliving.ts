import type { Interpreter } from '../interpreter.ts'
import { replied } from '../trace.ts'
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

export const OUTLIVING = { cursor }
