import type { MemoryDisk } from '../../fakes/memory-disk.ts'
import { CRASH_STRIDE, SEED } from '../base/extent.ts'
import { eventually } from './replica-group.ts'

export interface CrashOptions {
  /** The number of operations from one crash to the next. */
  readonly stride?: number
  /** The values of `draw` for unsynced data, see MemoryDisk.crash. Default: 0 and 1 in turn. */
  readonly draw?: (step: number) => number
}

/**
 * Runs `work` on a copy of `begin` that crashes at its first operation, then on one that crashes at its second, and so
 * on until a run succeeds. Calls `judge` with the disk that each of them leaves after the power returns.
 *
 * Returns how many operations the work takes, up to the stride.
 */
export async function crashEverywhere(
  begin: MemoryDisk,
  work: (disk: MemoryDisk) => Promise<unknown>,
  judge: (left: MemoryDisk, isDone: boolean) => Promise<void>,
  { stride = CRASH_STRIDE, draw = (step) => step % 2 }: CrashOptions = {},
): Promise<number> {
  for (let step = SEED % stride; ; step += stride) {
    const disk = begin.crash(() => 1, { fate: ({ index }) => (index >= step ? 'crash' : 'done') })
    const worked = work(disk).then(
      () => 'done',
      () => 'failed',
    )
    const isDone = (await Promise.race([worked, eventually('it crashed', () => disk.dead && 'crashed')])) === 'done'
    await judge(
      disk.crash(() => draw(step)),
      isDone,
    )
    if (isDone) return step
  }
}
