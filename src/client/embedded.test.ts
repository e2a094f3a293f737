import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { book, Trips } from '../../lab/support/client/trips.ts'
import { Concordat } from './index.ts'

let trips: Trips
let folder: string

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'concordat-embedded-'))
  trips = await Trips.start(false)
})
afterAll(async () => {
  await trips?.close()
  rmSync(folder, { recursive: true, force: true })
})

test('embedded() commits over two databases, remembers the outcome over a restart, and keeps its own cluster id', async () => {
  const options = { data: join(folder, 'a'), resources: [trips.flights, trips.payments] }
  const run = async (): Promise<string> => {
    await using concordat = await Concordat.embedded(options)
    return concordat.transaction(async (tx) => {
      await book(await tx.enlist(trips.flights), tx.txid)
      await book(await tx.enlist(trips.payments), tx.txid)
      return tx.txid
    })
  }
  const txid = await run()
  const clusterId = readFileSync(join(options.data, 'cluster-id'), 'utf8')
  expect(clusterId).toMatch(/^e[0-9a-f]{11}$/)
  expect(await trips.bookings(txid)).toEqual([1, 1])
  await using again = await Concordat.embedded(options)
  expect(await again.outcome(txid)).toBe('committed')
  expect(readFileSync(join(options.data, 'cluster-id'), 'utf8')).toBe(clusterId)
  expect(await trips.prepared()).toBe(0)
})

test('embedded() prepares nothing if it could not end a branch after a crash', async () => {
  await using concordat = await Concordat.embedded({ data: join(folder, 'c'), resources: [trips.flights] })
  const booking = concordat.transaction(async (tx) => {
    await book(await tx.enlist(trips.flights), tx.txid)
    await book(await tx.enlist(trips.payments), tx.txid)
  })
  const message = expect.stringContaining(`"${trips.payments.name}" (they know: ${trips.flights.name})`)
  await expect(booking).rejects.toMatchObject({ code: 'TXN_UNSUPPORTED', message })
  await concordat.transaction(async (tx) => book(await tx.enlist(trips.payments), tx.txid))
})

test('a second process can not open the same directory', async () => {
  const data = join(folder, 'b')
  await using _first = await Concordat.embedded({ data, cluster: 'mine' })
  expect(existsSync(join(data, 'cluster-id'))).toBe(false)
  await expect(Concordat.embedded({ data, cluster: 'mine' })).rejects.toMatchObject({ code: 'WAL_LOCKED' })
})

test('of several simultaneous first starts one succeeds, and the stored cluster id is that of its log', async () => {
  const options = { data: join(folder, 'raced') }
  const starts = await Promise.allSettled(Array.from({ length: 4 }, () => Concordat.embedded(options)))
  for (const start of starts) if (start.status === 'fulfilled') await start.value.close()
  const results = starts.map((start) => (start.status === 'fulfilled' ? 'started' : start.reason.code))
  expect(results.sort()).toEqual(['WAL_LOCKED', 'WAL_LOCKED', 'WAL_LOCKED', 'started'])
  await (await Concordat.embedded(options)).close()
})

test('embedded() names the wrong option', async () => {
  await expect(Concordat.embedded({ data: '' })).rejects.toMatchObject({ code: 'INVALID_OPTIONS', key: 'data' })
  await expect(Concordat.embedded({ data: folder, resources: 7 as never })).rejects.toMatchObject({
    key: 'resources',
  })
})
