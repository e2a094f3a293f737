// The reader or the writer of a stream awaits a statement, which waits for the end of that stream.
import { getDefaultHighWaterMark, setDefaultHighWaterMark } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { Row } from '../../stacks/client.ts'
import type { Perform } from '../performers.ts'
import { failing, type InBranch, inBranch } from './branch.ts'
import { COPY_TO, lineOf, load, openCopy, openCursor, openQueryStream, SERIES } from './streams.ts'

/** Long enough for the server to fill the socket's buffer. */
const BUSY_MS = 100
const BUFFER_BYTES = getDefaultHighWaterMark(false)
/** One packet cannot fill a buffer of the default size. */
const SMALL_BUFFER_BYTES = 16 * 1024

const stalling = (work: InBranch): Perform => failing('a stalled stream', work)

async function* lineAfter(work: () => Promise<unknown>, row: Row): AsyncGenerator<Buffer> {
  await work()
  yield lineOf(row)
}

export const PG_STALLS = {
  cursor: stalling(async ({ client, write }) => {
    const cursor = await openCursor(client)
    while ((await cursor.read(100)).length > 0) await write()
  }),
  'unread-cursor': stalling(({ client, write }) => openCursor(client).then(write)),
  'query-stream': stalling(async ({ client, write }) => {
    for await (const _ of await openQueryStream(client)) await write()
  }),
  'copy-to': stalling(async ({ client, write }) => {
    for await (const _ of await openCopy(client, 'to')) await write()
  }),
  'copy-from': stalling(({ client, write, insert }) =>
    insert(async (newRow) => pipeline(lineAfter(write, newRow()), await openCopy(client, 'from'))),
  ),
}

export const MYSQL2_STALLS = {
  stream: stalling(async ({ client, write }) => {
    for await (const _ of client.query(SERIES).stream()) await write()
  }),
  load: stalling(({ client, write, insert }) => insert((newRow) => load(client, lineAfter(write, newRow())))),
  pause: stalling(
    ({ client, write }) =>
      new Promise((resolve, reject) => {
        const onRow = (): void => {
          client.pause()
          write().then(() => client.resume(), reject)
        }
        client.query(SERIES).once('result', onRow).on('error', reject).on('end', resolve)
      }),
  ),
  /** With no statement to hold back, the pause has no effect. */
  'idle-pause': inBranch(async ({ client, write }) => {
    client.pause()
    await write()
    client.resume()
  }),
}

export const POSTGRES_JS_STALLS = {
  loop: stalling(async ({ client, write }) => {
    for await (const _ of await client.unsafe(COPY_TO).readable()) await write()
  }),
  /** The process is busy when the COPY begins, so its first packet fills the stream's buffer. */
  'full-buffer': stalling(async ({ client, write }) => {
    const busy = setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, BUSY_MS), 0)
    setDefaultHighWaterMark(false, SMALL_BUFFER_BYTES)
    await client
      .unsafe(COPY_TO)
      .readable()
      .finally(() => {
        clearInterval(busy)
        setDefaultHighWaterMark(false, BUFFER_BYTES)
      })
    await write()
  }),
}
