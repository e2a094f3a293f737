// Correct programs in which a statement runs beside a stream.
import { setTimeout as sleep } from 'node:timers/promises'
import { CURSOR_SQL } from '../../stacks/client.ts'
import { SIDE } from '../operations.ts'
import { inBranch } from './branch.ts'
import { LOCK_ONE, lineOf, load, openCursor, openQueryStream } from './streams.ts'

/** Longer than Concordat lets a stream stall. */
const SLOW_MS = 5_800
const STEP_MS = 100
/** Together, more than the sockets can buffer. */
const [LINES, LINE_BYTES] = [400, 50_000]
/** Waiting for a duplicate key instead would leave a gap lock, which blocks the program's later writes in `outside()`. */
const LOCKING_COLUMNS = '(id, @who, @padding) set who = (select @who from one for update)'

/** Takes fewer steps than a batch has rows. */
async function slowly(step: () => Promise<unknown>): Promise<void> {
  const endMs = performance.now() + SLOW_MS
  while (performance.now() < endMs) await step().then(() => sleep(STEP_MS))
}

export const SLOW_READERS = {
  /** The second cursor is not read for a long time, but it only waits for the first. */
  queued: inBranch(async ({ client, write }) => {
    const cursors = [await openCursor(client), await openCursor(client)]
    const read = async (): Promise<void> => {
      await slowly(() => cursors[0].read(1))
      for (const cursor of cursors) await cursor.read(1_000)
    }
    await Promise.all([write(), read()])
  }),
  batch: inBranch(async ({ client, write }) => {
    const rows = (await openQueryStream(client))[Symbol.asyncIterator]()
    const read = async (): Promise<void> => {
      await slowly(() => rows.next())
      for await (const _ of rows);
    }
    await Promise.all([write(), read()])
  }),
}

export const SLOW_LOADS = {
  /** The server reads no further lines while it waits for a rival's lock. */
  lock: inBranch(({ client, write, insert }, { app }) =>
    insert(async (newRow) => {
      const lines = Array.from({ length: LINES }, () => lineOf(newRow(), 'x'.repeat(LINE_BYTES)))
      const rival = await app.outside(app.databases[SIDE].borrow)
      await app.outside(() => rival.sql('begin').then(() => rival.sql(LOCK_ONE)))
      const unlocking = app.outside(() => sleep(SLOW_MS).then(() => rival.sql('rollback'))).finally(rival.release)
      await Promise.all([load(client, lines, LOCKING_COLUMNS), write()]).finally(() => unlocking)
    }),
  ),
}

export const CURSOR_LOOPS = {
  iterator: inBranch(async ({ client, write }) => {
    for await (const _ of client.unsafe(CURSOR_SQL).cursor()) await write()
  }),
  callback: inBranch(({ client, write }) => client.unsafe(CURSOR_SQL).cursor(write)),
}
