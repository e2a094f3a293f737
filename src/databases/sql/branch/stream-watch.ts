import { Readable, Writable } from 'node:stream'
import { systemClock } from '../../../base/index.ts'
import { ambientTransaction } from '../context/context.ts'
import { refuse } from '../context/refuse.ts'
import { intercept } from '../pools/proxies.ts'
import type { StatementQueue } from './statement-queue.ts'

const STALL_MS = 5_000
const CHECK_MS = 250

/** What the work that occupies a connection waits for. */
export type Awaited = 'server' | 'application' | 'nothing'

/**
 * A cursor or a stream occupies its branch's connection. If its reader or writer awaits another statement in that branch, neither can
 * continue, and a retry after the timeout would hang again. So the transaction aborts if a statement waits for a stream that in turn waits
 * for the application, and makes no progress. Call it during the stream's turn.
 *
 * @param stream each of its reads and writes counts as progress
 * @returns what to call when the stream occupies the connection
 */
export function watchStall(
  queue: StatementQueue,
  stream: object | undefined,
  awaited = () => awaitedBy(stream),
): () => void {
  const tx = ambientTransaction()
  const turn = queue.underWay ?? queue.statements
  let stalledMs = 0
  for (const method of ['read', 'write', 'push'].filter((each) => each in Object(stream)))
    intercept(stream!, method, (_args, call) => {
      stalledMs = 0
      return call()
    })
  const check = (): void => {
    if (tx?.transaction === undefined || awaited() === 'nothing') return
    stalledMs = awaited() === 'application' && queue.statements > turn ? stalledMs + CHECK_MS : 0
    if (stalledMs <= STALL_MS) return void systemClock.after(CHECK_MS, check)
    refuse(
      `a statement in "${queue.resource}" waits for a cursor, a stream or a paused connection that was not read or written for ` +
        `${STALL_MS} ms. Finish, close or resume it before you await another statement in that database.`,
      { abortWith: (error) => tx.interrupt(error) },
    )
  }
  return () => void systemClock.after(CHECK_MS, check)
}

/** For a stream that the application reads from the server, or writes to it. */
function awaitedBy(stream: unknown): Awaited {
  if (stream instanceof Writable) {
    if (stream.destroyed || stream.writableEnded) return 'nothing'
    return stream.writableLength === 0 ? 'application' : 'server'
  }
  // No public member tells that the source has ended while rows are still unread.
  if (!(stream instanceof Readable) || stream.destroyed || Reflect.get(stream, '_readableState')?.ended)
    return 'nothing'
  return stream.readableLength > 0 || stream.readableFlowing === null ? 'application' : 'server'
}
