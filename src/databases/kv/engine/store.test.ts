import { chmod, mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { storeContract } from '../../../../lab/contracts/store.contract.ts'
import { DiskStore } from '../../../../lab/fakes/disk-store.ts'
import { MemoryDisk } from '../../../../lab/fakes/memory-disk.ts'
import { KvStoreFailedError } from './errors.ts'
import { LmdbStore } from './lmdb-store.ts'

storeContract('LMDB', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'concordat-kv-'))
  return { open: () => LmdbStore.open(directory), remove: () => rm(directory, { recursive: true }) }
})

storeContract('on a simulated disk', async () => {
  const disk = new MemoryDisk()
  return { open: () => DiskStore.open(disk), remove: async () => {} }
})

test('only the owner can read the data, also if an earlier release has created it', async () => {
  const parent = await mkdtemp(join(tmpdir(), 'concordat-kv-'))
  onTestFinished(() => rm(parent, { recursive: true }))
  const [directory, file] = [join(parent, 'data'), join(parent, 'data/data.mdb')]
  const modesAfterOpening = async (): Promise<readonly number[]> => {
    await (await LmdbStore.open(directory)).close()
    return Promise.all([directory, file].map(async (path) => (await stat(path)).mode & 0o777))
  }
  expect(await modesAfterOpening()).toEqual([0o700, 0o600])
  await Promise.all([chmod(directory, 0o755), chmod(file, 0o644)])
  expect(await modesAfterOpening()).toEqual([0o700, 0o600])
})

test('a value of which a bit has changed is not read', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'concordat-kv-'))
  try {
    const store = await LmdbStore.open(directory)
    await store.write({ effects: [['da', Buffer.from('a value to be found in the file')]], mark: Buffer.from('m') })
    await store.close()
    const file = join(directory, 'data.mdb')
    const bytes = await readFile(file)
    // Copy-on-write may have left the page more than once.
    for (let at = bytes.indexOf('a value'); at >= 0; at = bytes.indexOf('a value', at + 1)) bytes[at + 3]! ^= 4
    await writeFile(file, bytes)
    const harmed = await LmdbStore.open(directory)
    expect(() => harmed.get('da')).toThrow(KvStoreFailedError)
    expect(() => [...harmed.entries({ from: 'd', to: 'e' })]).toThrow(/6461 \(in hex\) is damaged/)
    await harmed.close()
  } finally {
    await rm(directory, { recursive: true })
  }
})

test('a directory that cannot be is refused in our words', async () => {
  await expect(LmdbStore.open('/dev/null/nowhere')).rejects.toThrow(KvStoreFailedError)
})
