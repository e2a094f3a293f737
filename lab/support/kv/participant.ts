import { parseClusterId, parseNodeId } from '../../../src/base/index.ts'
import { KvEngine } from '../../../src/databases/kv/engine/kv-engine.ts'
import type { KvOptions } from '../../../src/databases/kv/engine/options.ts'
import { DiskStore } from '../../fakes/disk-store.ts'
import { MemoryDisk } from '../../fakes/memory-disk.ts'
import type { MemoryDiskOptions } from '../../fakes/memory-faults.ts'
import { VirtualClock } from '../base/virtual-clock.ts'

/** A participant on a simulated disk. @internal */
export interface TestParticipant {
  readonly kv: KvEngine
  readonly clock: VirtualClock
  readonly failures: Error[]
}

/** @internal */
export async function openOn(disk: MemoryDisk, overrides: Partial<KvOptions> = {}): Promise<TestParticipant> {
  const clock = new VirtualClock(1_760_000_000_000)
  const failures: Error[] = []
  let random = 0
  const kv = await KvEngine.open({
    directory: '/kv',
    identity: { clusterId: parseClusterId('trips'), nodeId: parseNodeId(1) },
    disk,
    store: await DiskStore.open(disk),
    segmentBytesMax: 8192,
    branchBytesMax: 2000,
    checkpointBytes: 100_000,
    lockTimeoutMs: 1000,
    clock,
    defer: queueMicrotask,
    random: () => Buffer.alloc(16, random++),
    onFailure: (error) => failures.push(error),
    ...overrides,
  })
  return { kv, clock, failures }
}

/** Opens a participant on a new disk. @internal */
export async function fresh(
  overrides: Partial<KvOptions> = {},
  faults: MemoryDiskOptions = {},
): Promise<TestParticipant & { disk: MemoryDisk }> {
  const disk = new MemoryDisk(faults)
  return { disk, ...(await openOn(disk, overrides)) }
}

/** Restarts the process with the data that it has written. @internal */
export function restarted(disk: MemoryDisk, overrides: Partial<KvOptions> = {}): Promise<TestParticipant> {
  return openOn(disk.kill(), overrides)
}

/** Lets all pending work finish. @internal */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 10; turn++) await new Promise((resolve) => setImmediate(resolve))
}

/** Whether a promise is still pending after all other work has finished. @internal */
export async function isPending(promise: Promise<unknown>): Promise<boolean> {
  let settled = false
  const note = (): void => {
    settled = true
  }
  promise.then(note, note)
  await settle()
  return !settled
}
