import { Readable, Stream, Writable } from 'node:stream'
import type { AmbientTransaction, Call, Method, StatementQueue } from '../../sql/index.ts'
import { bindCallback, keepContext, mayHideEnd, watchStall } from '../../sql/index.ts'
import type { Run } from '../driver.ts'
import type { JsQueryShape, JsReservedShape } from './shapes.ts'

const CURSOR_COMMANDS: ReadonlySet<string> = new Set(['DECLARE CURSOR', 'FETCH', 'CLOSE CURSOR'])

/** The way of a function's queries into the queue of a branch. */
export interface Route {
  readonly resource: string
  /** Undefined for the session that `tx.enlist` returns. */
  readonly tx?: AmbientTransaction
  run(call: Call<BranchSql>): Promise<unknown>
  /** Counts as a running statement until the returned function is called, with the error that ended the work, if any. */
  hold(): (error?: unknown) => void
}

/** The reserved function of a branch, as a statement gets it in its turn. */
export class BranchSql {
  readonly sql: JsReservedShape
  readonly queue: StatementQueue
  /** The numbers of the open cursors. */
  readonly cursors = new Set<number>()
  /** The application's query that the server may be running. A COPY goes on after its query has resolved. */
  running: JsQueryShape | undefined
  readonly #run: Run
  /** The stream of the latest COPY. */
  #copy: Stream | undefined

  constructor(sql: JsReservedShape, queue: StatementQueue, run: Run) {
    this.sql = sql
    this.queue = queue
    this.#run = run
  }

  /** Sends a query of the application, which was made with `sql`. */
  async send(query: JsQueryShape, text: string): Promise<unknown> {
    let result: unknown
    this.running = query
    try {
      result = await query
      if (result instanceof Stream) {
        this.#copy = inThisContext(result)
        this.queue.work.hasStreamed = true
      }
      if (result instanceof Readable) watchStall(this.queue, result)()
      return result
    } finally {
      if (!(result instanceof Stream)) this.running = undefined
      if (mayHideEnd(text)) await this.#assertInBranch(result instanceof Stream)
    }
  }

  /** Lets a COPY end that the application has left open. */
  endCopy(): void {
    if (this.#copy instanceof Writable) this.#copy.destroy(new Error('the session was closed'))
    else if (this.#copy instanceof Readable) this.#copy.unpipe().resume()
  }

  /** The driver reports no transaction status, and no command tags of a string that fails. So the server is asked for the branch's marker. */
  async #assertInBranch(isCopying: boolean): Promise<void> {
    const reply = isCopying ? undefined : await this.#run('SHOW concordat.branch').catch(() => undefined)
    // The server does not answer during a COPY or after an error.
    if (reply?.rows[0]?.['concordat.branch'] !== this.queue.gid) throw this.queue.escape()
  }
}

/** The driver would call the stream's listeners and callbacks outside of the transaction. */
function inThisContext(stream: Stream): Stream {
  keepContext(stream, ['emit'])
  for (const key of stream instanceof Writable ? ['write', 'end'] : []) {
    const method = Reflect.get(stream, key) as Method
    Reflect.set(stream, key, (...args: unknown[]) => Reflect.apply(method, stream, bindCallback(args)))
  }
  // An abort destroys the stream of an open COPY, and that must not end the process.
  return stream.on('error', () => {})
}

export function commandsOf(result: unknown): readonly string[] {
  if (!Array.isArray(result)) return []
  const results = ('command' in result ? [result] : result) as readonly { readonly command?: unknown }[]
  return results.map(({ command }) => (CURSOR_COMMANDS.has(String(command)) ? 'SELECT' : String(command)))
}

export async function sendText({ sql }: BranchSql, text: string): Promise<unknown> {
  return sql.unsafe(text)
}
