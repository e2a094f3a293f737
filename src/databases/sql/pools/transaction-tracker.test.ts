import { expect, test } from 'vitest'
import { addTracker, TransactionTracker } from './transaction-tracker.ts'

test('a second copy of the package finds the tracker of a connection that the first one watches', async () => {
  const copy = await import(new URL('./transaction-tracker.ts?copy', import.meta.url).href)
  const connection = {}
  const tracker = addTracker(connection)
  expect(copy.TransactionTracker).not.toBe(TransactionTracker)
  expect(copy.trackerOf(connection)).toBe(tracker)
})
