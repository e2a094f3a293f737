// A transaction fails while its session accepts no statement. The session must not keep its locks and its place in the pool.
import { once } from 'node:events'
import { PlannedError } from '../../trace.ts'
import { failing, inBranch } from './branch.ts'
import { openCopy } from './streams.ts'

export const PG_UNREADY = {
  /** The stream's reader resumes only after the abort. */
  'copy-to': inBranch(async ({ client }, interpreter) => {
    const rows = await openCopy(client, 'to')
    await once(rows, 'readable')
    const readLate = async (): Promise<void> => {
      await once(rows, 'error')
      const read = await rows.toArray().catch((error: unknown) => void interpreter.trace.errors.push(error))
      interpreter.expect(read === undefined, 'wrong-answer', 'an aborted COPY has ended as if it were complete')
    }
    void interpreter.track(readLate())
    throw new PlannedError()
  }),
  /** With this option, `pg` sends no Sync after an error. */
  rows: failing('a failed statement', ({ client }) =>
    client.query({ text: 'select 1 / $1::int', values: [0], rows: 100 }),
  ),
}
