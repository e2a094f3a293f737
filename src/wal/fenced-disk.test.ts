import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { type Disk, type DiskFile, writeAll } from './disk.ts'
import { fencedDisk } from './fenced-disk.ts'
import { nodeDisk } from './node-disk.ts'

const LOST = new Error('the lock is lost')
const lease = {
  isValid: true,
  confirm: (): Promise<void> => (lease.isValid ? Promise.resolve() : Promise.reject(LOST)),
  lost: new Promise<Error>(() => {}),
}
const disk: Disk = fencedDisk(nodeDisk, lease)

let root: string
let file: DiskFile
beforeEach(async () => {
  root = mkdtempSync(join(tmpdir(), 'concordat-fence-'))
  lease.isValid = true
  file = await disk.openFile(join(root, 'log'), { create: true })
  await writeAll(file, Buffer.from('old'), 0)
})
afterEach(async () => {
  await file.close()
  rmSync(root, { recursive: true, force: true })
})

test('after the lease is lost, no file is changed', async () => {
  lease.isValid = false
  await expect(writeAll(file, Buffer.from('new'), 0)).rejects.toBe(LOST)
  await expect(file.preallocate(512)).rejects.toBe(LOST)
  await expect(disk.openFile(join(root, 'other'), { create: true })).rejects.toBe(LOST)
  await expect(disk.rename(join(root, 'log'), join(root, 'other'))).rejects.toBe(LOST)
  await expect(disk.remove(join(root, 'log'))).rejects.toBe(LOST)
  expect(readdirSync(root)).toEqual(['log'])
  expect(readFileSync(join(root, 'log'), 'utf8')).toBe('old')
})

test('a write during which the lease is lost is not acknowledged', async () => {
  const written = writeAll(file, Buffer.from('new'), 0)
  lease.isValid = false
  await expect(written).rejects.toBe(LOST)
})
