import { Prng } from '../../../src/base/index.ts'
import { diskContract } from '../../contracts/disk.contract.ts'
import type { Process } from '../kernel/process.ts'
import { SimDisk } from './sim-disk.ts'

diskContract('simulated', async () => {
  const machine = new SimDisk({ schedule: (_process, _delayMs, task) => queueMicrotask(task) }, new Prng(1))
  const disk = machine.attach({ alive: true, number: 1 } as Process)
  await disk.makeDirectory('/d')
  return { disk, directory: '/d', close: async () => {} }
})
