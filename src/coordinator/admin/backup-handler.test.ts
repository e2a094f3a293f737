import { expect, test } from 'vitest'
import { VirtualClock } from '../../../lab/support/base/virtual-clock.ts'
import type { SnapshotStream } from '../../consensus/decision-log/index.ts'
import { BackupHandler } from './backup-handler.ts'

/** Gives these pieces, and notes that it was closed. */
class FakeStream {
  readonly header = { clusterId: 'trips', position: { index: 7, term: 2 }, takenAtMs: 5 }
  closed = false
  readonly #pieces: Buffer[]

  constructor(...texts: readonly string[]) {
    this.#pieces = texts.map((text) => Buffer.from(text))
  }

  async next(): Promise<Buffer | undefined> {
    return this.#pieces.shift()
  }

  async close(): Promise<void> {
    this.closed = true
  }
}

function open(...texts: readonly string[]) {
  const streams: FakeStream[] = []
  const clock = new VirtualClock()
  const streamSnapshot = async () => {
    const stream = new FakeStream(...texts)
    streams.push(stream)
    return stream as unknown as SnapshotStream
  }
  return { handler: new BackupHandler({ streamSnapshot }, clock), clock, streams }
}

test('a backup is handed out piece by piece, and its state let go behind the last', async () => {
  const { handler, clock, streams } = open('one', 'two')
  expect(await handler.begin()).toEqual({ id: '1', cluster: 'trips', index: 7, takenAtMs: 5 })
  const data = []
  for (let n = 0; n < 3; n++) data.push(await handler.next('1'))
  expect(data).toEqual([{ data: 'b25l' }, { data: 'dHdv' }, { data: null }])
  expect(streams[0]?.closed).toBe(true)
  expect(clock.timers).toBe(0)
})

test('only one backup is under way at a time, also while the first one begins', async () => {
  const { handler } = open('one')
  const first = handler.begin()
  await expect(handler.begin()).rejects.toMatchObject({ code: 'BACKUP_BUSY', retryable: true })
  await first
  await expect(handler.begin()).rejects.toMatchObject({ code: 'BACKUP_BUSY' })
  await handler.end('1')
  expect(await handler.begin()).toMatchObject({ id: '2' })
})

test('a backup that is not continued is given up', async () => {
  const { handler, clock, streams } = open('one', 'two')
  await handler.begin()
  await handler.next('1')
  expect(clock.timers).toBe(1)
  clock.fireNext()
  expect(streams[0]?.closed).toBe(true)
  await expect(handler.next('1')).rejects.toMatchObject({
    code: 'BACKUP_GONE',
    retryable: true,
  })
  expect(await handler.begin()).toMatchObject({ id: '2' })
})

test('the end of another backup ends nothing', async () => {
  const { handler, streams } = open('one')
  await handler.begin()
  await handler.end('0')
  expect(streams[0]?.closed).toBe(false)

  handler.close()
  expect(streams[0]?.closed).toBe(true)
})
