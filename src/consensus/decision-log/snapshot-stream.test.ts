import { expect, test, vi } from 'vitest'
import { parseClusterId, systemClock } from '../../base/index.ts'
import type { FrozenState } from './decision-log.ts'
import { MemberList } from './member-list.ts'
import { EMPTY_POSITION } from './snapshot-format.ts'
import { SnapshotStream } from './snapshot-stream.ts'

function streamOf(state: FrozenState): SnapshotStream {
  const frozen = { position: EMPTY_POSITION, configuration: MemberList.empty().data, state }
  return new SnapshotStream(frozen, { clusterId: parseClusterId('trips'), clock: systemClock })
}

test('a stream that has failed never reports a normal end', async () => {
  const next = (): never => {
    throw new Error('no more')
  }
  const stream = streamOf({ next, close: () => {} })
  await expect(stream.next()).rejects.toThrow('no more')
  await expect(stream.next()).rejects.toThrow('no more')
})

test.each([0, 1, 5])('a stream that is closed after %i reads frees its state once', async (reads) => {
  const pieces = [Buffer.alloc(300_000)]
  const state = { next: () => pieces.shift(), close: vi.fn() }
  const stream = streamOf(state)
  for (let read = 0; read < reads; read++) await stream.next()
  await Promise.all([stream.close(), stream.close()])
  expect(state.close).toHaveBeenCalledOnce()
})
