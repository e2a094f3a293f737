import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { silentLogger, sleep, systemClock } from '../../base/index.ts'
import { MissingPublisher } from './missing-publisher.ts'
import type { OutboxTable } from './storage/outbox-table.ts'

beforeEach(() => void vi.useFakeTimers({ now: 0, toFake: ['setTimeout', 'clearTimeout', 'Date'] }))
afterEach(() => void vi.useRealTimers())

const READ_MS = 500

test('a message without a publisher causes one warning, even if it commits during a check', async () => {
  for (let commitMs = 0; commitMs <= 5_000; commitMs += READ_MS / 2) {
    const committed: { number: number }[] = []
    const table = {
      sendInTime: () => undefined,
      meta: { hasPublisher: async () => false },
      async heads() {
        const snapshot = [...committed]
        await sleep(systemClock, READ_MS)
        return snapshot
      },
    } as unknown as OutboxTable
    const logger = { ...silentLogger, warn: vi.fn() }
    const clock = { ...systemClock, monotonicMs: () => Date.now() }
    const missing = new MissingPublisher({ table, remedy: 'start one', name: 'outbox', clock, logger })

    missing.watch()
    await vi.advanceTimersByTimeAsync(commitMs)
    committed.push({ number: 1 })
    missing.watch()
    await vi.advanceTimersByTimeAsync(30_000)
    missing.stop()
    expect(logger.warn, `committed after ${commitMs} ms`).toHaveBeenCalledOnce()
  }
})
