import { Prng } from '../../../src/base/index.ts'
import type { SimDisk } from './sim-disk.ts'

/**
 * Flips durable bits in a directory, preferably in written data and not in the zeros after it.
 *
 * @returns the places, for the trace
 */
export function flipBits(disk: SimDisk, directory: string, bits: number, seed: number): readonly string[] {
  const prng = new Prng(seed)
  const files = [...disk.files(directory)].filter(([, { synced }]) => synced.length > 0)
  if (files.length === 0) return []
  const where: string[] = []
  for (let i = 0; i < bits; i++) {
    const [path, inode] = prng.pick(files)
    const offset = pickOffset(inode.synced.toBuffer(), prng)
    const mask = 1 << prng.below(8)
    inode.rot(offset, mask)
    where.push(`${path} at ${offset}`)
  }
  return where
}

/** Most of a preallocated file is zeros, so this tries several places to find written bytes. */
function pickOffset(durable: Buffer, prng: Prng): number {
  let offset = 0
  for (let tries = 0; tries < 64; tries++) {
    offset = prng.below(durable.length)
    if (durable[offset] !== 0) break
  }
  return offset
}
