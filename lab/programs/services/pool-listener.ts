import type { Untyped } from '../stacks/client.ts'
import type { Database } from '../stacks/database.ts'

/** Calls `listener` from the event with which a pool of pg takes back the connection of the current transaction. */
export async function onRelease({ pool, original }: Database, listener: () => unknown): Promise<void> {
  const { rows }: Untyped = await pool.sql('select pg_backend_pid() as pid')
  const events: Untyped = original.handle
  const filter = (_error: unknown, { processID }: Untyped): void => {
    if (processID !== rows[0].pid) return
    events.off('release', filter)
    listener()
  }
  events.on('release', filter)
}
