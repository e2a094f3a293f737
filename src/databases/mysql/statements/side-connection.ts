import { type Clock, withinTime } from '../../../base/index.ts'
import { CALL_MS_MAX, CANCEL_MS_MAX, detached } from '../../sql/index.ts'
import { connectLike, destroySocket } from '../internals.ts'
import { ownQuery } from '../own-statements.ts'
import type { CoreConnectionShape, Row } from '../shapes.ts'

/** For this long after an answer, the same query gets it again. That limits the rate of new connections. */
const SHARED_MS = 1_000

/** Sends queries in new connections, since the pool may be full. One is open at a time. */
export class SideQueries {
  readonly #answers = new Map<string, Promise<readonly Row[]>>()
  #last: Promise<unknown> = Promise.resolve()

  /** @param model a connection whose settings lead to the server */
  run(model: CoreConnectionShape, sql: string, clock: Clock): Promise<readonly Row[]> {
    return this.#answers.getOrInsertComputed(sql, () => {
      const answer = this.#last.then(() => ask(model, sql, clock))
      this.#last = Promise.allSettled([answer]).then(() => clock.after(SHARED_MS, () => this.#answers.delete(sql)))
      return answer
    })
  }

  forget(): void {
    this.#answers.clear()
  }
}

async function ask(model: CoreConnectionShape, sql: string, clock: Clock): Promise<readonly Row[]> {
  const connection = detached(() => connectLike(model))
  if (connection === undefined) throw new Error('the settings of the pool allow no other connection')
  // The query gets the error too.
  connection.on('error', () => {})
  const asking = new Promise<readonly Row[]>((resolve, reject) =>
    connection.query(ownQuery(sql), [], (error, rows) => (error ? reject(error) : resolve(rows as readonly Row[]))),
  )
  const answer = withinTime(clock, CALL_MS_MAX, asking, () => new Error('the server did not answer'))
  const [{ status }] = await Promise.allSettled([answer])
  closeAside(connection, status === 'fulfilled', clock)
  return answer
}

/** Closes a result of `connectLike`. */
export function closeAside(connection: CoreConnectionShape, hasAnswered: boolean, clock: Clock): void {
  // Without a goodbye the server would count an aborted client.
  if (hasAnswered) connection.end(() => {})
  clock.after(hasAnswered ? CANCEL_MS_MAX : 0, () => destroySocket(connection))
}
