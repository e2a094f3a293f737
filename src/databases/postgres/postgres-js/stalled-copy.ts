import type { Readable } from 'node:stream'
import { intercept, type StatementQueue, StreamWatch } from '../../sql/index.ts'

/** Watches a `COPY TO`, behind which the driver queues later statements. Call it during the turn of its statement. */
export function watchCopy(rows: Readable, queue: StatementQueue): void {
  const turn = queue.underWay!
  // With an empty buffer, the stream waits for the server.
  const watch = new StreamWatch(queue, () => queue.statements > turn && rows.readableLength > 0)
  watch.progressed(true)
  // A short COPY may be over already, and then blocks nothing. With a full buffer, the driver has paused before its end.
  if (rows.readableLength >= rows.readableHighWaterMark) watch.start()
  intercept(rows, 'push', ([chunk], push) => {
    if (chunk === null || rows.destroyed) watch.stop()
    else watch.start()
    return push()
  })
  intercept(rows, 'read', (_args, read) => {
    watch.progressed()
    return read()
  })
  rows.once('close', () => watch.stop())
}
