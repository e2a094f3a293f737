import { expect, test } from 'vitest'
import { settle, VirtualClock } from '../../../lab/support/base/virtual-clock.ts'
import { silentLogger } from '../../base/index.ts'
import { MemberList } from '../decision-log/member-list.ts'
import { Keys } from './keys.ts'
import { EtcdSnapshotTaker, LiveBatches } from './snapshot-taker.ts'

test('a snapshot that falls due while another one is written follows it, even if nothing more is applied', async () => {
  const live = new LiveBatches()
  const written = Promise.withResolvers<void>()
  const state = { next: () => undefined, close: () => {} }
  let index = 0
  const taker = new EtcdSnapshotTaker({
    live,
    clusterId: 'trips',
    keys: new Keys('/test/'),
    clock: new VirtualClock(),
    logger: silentLogger,
    snapshotBatches: 10,
    snapshotBytes: 1e9,
    leadership: { term: 1, isOver: false, write: () => written.promise, replace: async () => index },
    applier: { freeze: () => ({ position: { index, term: 1 }, configuration: MemberList.empty().data, state }) },
  } as never)
  for (const count of [10, 100]) {
    for (let added = 0; added < count; added++) live.add(++index, 1_000)
    taker.check()
    await settle()
  }
  written.resolve()
  await expect.poll(() => taker.newest?.index).toBe(110)
  await expect.poll(() => live.count).toBe(0)
})
