import { type Clock, toError, withinTime } from '../../../base/index.ts'
import { CALL_MS_MAX, CANCEL_MS_MAX, detached } from '../../sql/index.ts'
import { connectLike, destroySocket } from '../internals.ts'
import { ownQuery } from '../own-statements.ts'
import type { CoreConnectionShape, Row, Run } from '../shapes.ts'

/** Runs statements in a new connection, since the pool may be full. @returns the rows of the last one, or the failure */
export type RunAside = (statements: readonly string[]) => Promise<Answer>
type Answer = readonly Row[] | Error

/** @param setUp precedes each statement in its connection */
export function asRun(runAside: RunAside, setUp: readonly string[] = []): Run {
  return async (sql) => {
    const rows = await runAside([...setUp, sql])
    if (rows instanceof Error) throw rows
    return rows
  }
}

/** For this long after an answer, the same statements get it again. That limits the rate of new connections. */
const SHARED_MS = 1_000

/** Serves `RunAside` for the sessions of a pool, with one connection at a time. */
export class SideQueries {
  readonly #answers = new Map<string, Promise<Answer>>()
  #last: Promise<unknown> = Promise.resolve()

  /** @param model a connection whose settings lead to the server */
  run(model: CoreConnectionShape, statements: readonly string[], clock: Clock): Promise<Answer> {
    const key = statements.join(';')
    const shared = this.#answers.get(key)
    if (shared !== undefined) return shared
    const answer = this.#last.then(() => ask(model, statements, clock)).catch(toError)
    this.#answers.set(key, answer)
    this.#last = answer.then(() => clock.after(SHARED_MS, () => this.#answers.delete(key)))
    return answer
  }

  forget(): void {
    this.#answers.clear()
  }
}

async function ask(model: CoreConnectionShape, statements: readonly string[], clock: Clock): Promise<Answer> {
  const connection = detached(() => connectLike(model))
  if (connection === undefined) return new Error('the settings of the pool allow no other connection')
  // Each statement gets the error too.
  connection.on('error', () => {})
  const send = (sql: string): Promise<unknown> =>
    new Promise((resolve, reject) =>
      connection.query(ownQuery(sql), [], (error, result) => (error ? reject(error) : resolve(result))),
    )
  const asking = Promise.all(statements.map(send)).then((results) => results.at(-1) as readonly Row[])
  const answer = await withinTime(clock, CALL_MS_MAX, asking, () => new Error('the server did not answer')).catch(
    toError,
  )
  closeAside(connection, !(answer instanceof Error), clock)
  return answer
}

/** Closes a result of `connectLike`. */
export function closeAside(connection: CoreConnectionShape, hasAnswered: boolean, clock: Clock): void {
  // Without a goodbye the server would count an aborted client.
  if (hasAnswered) connection.end(() => {})
  clock.after(hasAnswered ? CANCEL_MS_MAX : 0, () => destroySocket(connection))
}
