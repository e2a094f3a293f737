import { expect, test } from 'vitest'
import { DiskStore } from '../../../lab/fakes/disk-store.ts'
import { MemoryDisk } from '../../../lab/fakes/memory-disk.ts'
import { memoryNetwork } from '../../../lab/fakes/memory-network.ts'
import { VirtualClock } from '../../../lab/support/base/virtual-clock.ts'
import { settle } from '../../../lab/support/kv/participant.ts'
import { keyValueParticipant } from './key-value-participant.ts'

const DAY_MS = 86_400_000

test('when all clocks were a day ahead for hours and are set right, work goes on at once', async () => {
  const clock = new VirtualClock(1_760_000_000_000)
  const startMs = clock.wallMs()
  let aheadMs = 0
  clock.wallMs = () => startMs + clock.monotonicMs() + aheadMs
  const disk = new MemoryDisk()
  const options = { name: 'accounts', coordinators: 'nowhere:1', cluster: 'trips', data: '/kv', keepMs: 3_600_000 }
  const seams = { clock, disk, network: memoryNetwork({ clock }), later: queueMicrotask }
  const participant = await keyValueParticipant(options, { ...seams, openStore: () => DiskStore.open(disk) })
  const pay = async (): Promise<void> => {
    clock.leap(60_000)
    await settle()
    await participant.store.add('balance', 1)
  }
  await pay()
  aheadMs = DAY_MS
  for (let minute = 0; minute < 180; minute++) await pay()
  aheadMs = 0
  await pay()
  expect(await participant.store.get('balance')).toBe(182)
  const closing = participant.close()
  clock.leap(10_000)
  await closing
})
