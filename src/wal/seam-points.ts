import type { SeamPoints } from '../base/index.ts'
import type { DiskFile } from './disk.ts'

/** The crash points of a batch: around its write, and around the write's completion. */
export const BATCH_POINTS: SeamPoints<DiskFile> = {
  write: () => ({
    before: 'wal.batch.before-write',
    after: 'wal.batch.under-way',
    callback: (error) =>
      error === null ? { before: 'wal.batch.durable', after: 'wal.batch.acknowledged' } : undefined,
  }),
}
