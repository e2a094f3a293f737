import { type Clock, waitAtMost } from '../../../base/index.ts'
import { CALL_MS_MAX, CANCEL_MS_MAX, detached } from '../../sql/index.ts'
import { connectLike, destroySocket } from '../internals.ts'
import { ownQuery } from '../own-statements.ts'
import type { CoreConnectionShape, Row } from '../shapes.ts'

/** Runs statements in a new connection, since the pool may be full. @returns the rows of the last one, or undefined after a failure */
export type RunAside = (statements: readonly string[]) => Promise<readonly Row[] | undefined>

/** See `RunAside`. @param model a connection whose settings lead to the server */
export async function runAside(
  model: CoreConnectionShape,
  statements: readonly string[],
  clock: Clock,
): ReturnType<RunAside> {
  const connection = detached(() => connectLike(model))
  if (connection === undefined) return undefined
  // Each statement gets the error too.
  connection.on('error', () => {})
  const send = (sql: string): Promise<unknown> =>
    new Promise((resolve, reject) =>
      connection.query(ownQuery(sql), [], (error, result) => (error ? reject(error) : resolve(result))),
    )
  const results = await waitAtMost(clock, CALL_MS_MAX, Promise.all(statements.map(send))).catch(() => undefined)
  closeAside(connection, results !== undefined, clock)
  return results?.at(-1) as readonly Row[] | undefined
}

/** Closes a result of `connectLike`. */
export function closeAside(connection: CoreConnectionShape, hasAnswered: boolean, clock: Clock): void {
  // Without a goodbye the server would count an aborted client.
  if (hasAnswered) connection.end(() => {})
  clock.after(hasAnswered ? CANCEL_MS_MAX : 0, () => destroySocket(connection))
}
