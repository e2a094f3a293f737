import { Readable, Writable } from 'node:stream'
import { intercept, type Method, type StatementQueue, StreamWatch } from '../../sql/index.ts'

/**
 * Watches a cursor or a COPY stream. It may be used before the driver starts it, but it blocks nothing until then.
 *
 * @param cursor the submittable itself, or the cursor behind a query stream
 * @returns a function to call during its turn
 */
export function watchStream(submittable: object, cursor: object, queue: StatementQueue): (() => void) | undefined {
  const isCursor = 'read' in cursor && 'close' in cursor && 'handlePortalSuspended' in submittable
  const [isReadable, isWritable] = [submittable instanceof Readable, submittable instanceof Writable]
  if (!isCursor && isReadable === isWritable) return undefined
  let turn = Infinity
  const watch = new StreamWatch(queue, () => queue.statements > turn)
  watch.progressed(true)
  before(submittable, isWritable ? 'handleCopyInResponse' : 'submit', () => watch.start())
  for (const end of ['handleReadyForQuery', 'handleError', '_final']) before(submittable, end, () => watch.stop())
  if (isWritable) followWrites(submittable, watch)
  else {
    // The reader may take long to consume one batch.
    before(submittable, 'read', () => watch.progressed())
    before(cursor, isCursor ? 'read' : '_read', () => watch.progressed(false))
    before(submittable, isCursor ? 'handlePortalSuspended' : 'push', () => watch.progressed(true))
  }
  return () => {
    turn = queue.underWay!
  }
}

/** Until its callback, a write waits for the server. */
function followWrites(stream: object, watch: StreamWatch): void {
  for (const method of ['_write', '_writev'].filter((each) => Reflect.get(stream, each)))
    intercept(stream, method, (args, write) => {
      const done = (error: unknown): unknown => {
        watch.progressed(true)
        return (args.at(-1) as Method)(error)
      }
      watch.progressed(false)
      return write(args.with(-1, done))
    })
}

function before(target: object, method: string, note: () => void): void {
  if (typeof Reflect.get(target, method) !== 'function') return
  intercept(target, method, (_args, call) => {
    note()
    return call()
  })
}
