import { expect, test } from 'vitest'
import { VirtualClock } from '../../../lab/support/base/virtual-clock.ts'
import { silentLogger } from '../../base/index.ts'
import { Recovery, type RecoveryParts } from './recovery.ts'

/** How often a process lists the branches of a database in 20 s, if it begins a transaction every `everyMs`. */
async function listings(everyMs: number): Promise<number> {
  const clock = new VirtualClock()
  let count = 0
  const list = async (): Promise<[]> => {
    count++
    return []
  }
  const resources = ['flights', 'hotels'].map((name) => ({ name, inDoubt: { list } }))
  const settings = { decideIn: resources[0], resources, keepMs: 3_600_000 }
  const store = { transact: async () => false }
  const recovery = new Recovery({
    settings,
    store,
    clock,
    random: () => 0,
    logger: silentLogger,
  } as unknown as RecoveryParts)
  for (let elapsedMs = 0; elapsedMs < 20_000; elapsedMs += everyMs) {
    recovery.transactionBegan()
    await clock.advance(everyMs)
  }
  await recovery.close()
  return count / resources.length
}

test('a busy process looks for abandoned branches every second, and a quiet one every five', async () => {
  expect(await listings(50)).toBe(20)
  expect(await listings(1_000)).toBe(4)
})
