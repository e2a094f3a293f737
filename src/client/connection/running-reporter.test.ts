import { expect, test } from 'vitest'
import { TXIDS } from '../../../lab/support/base/txids.ts'
import type { Txid } from '../../base/index.ts'
import { RunningReporter } from './running-reporter.ts'

/** A reporter whose looks a test makes. */
function reporterOver(running: Map<Txid, unknown>) {
  const told: (readonly Txid[])[] = []
  let look: (() => void) | undefined
  const clock = {
    every: (_ms: number, task: () => void) => {
      look = task
      return { timer: 1 }
    },
    cancel: () => {
      look = undefined
    },
  } as never
  const reporter = new RunningReporter({ coordinators: { running: (txids) => void told.push(txids) }, clock, running })
  return { reporter, told, look: () => look?.(), isLooking: () => look !== undefined }
}

test('a transaction that two looks have seen is told once, and taken back when it has ended', () => {
  const [long, short] = [TXIDS[0]!, TXIDS[1]!]
  const running = new Map([[long, {}]])
  const { reporter, told, look, isLooking } = reporterOver(running)
  reporter.start()
  look()
  expect(told).toEqual([])
  running.set(short, {})
  look()
  running.delete(short)
  look()
  expect(told).toEqual([[long]])
  running.clear()
  look()
  expect(told).toEqual([[long], []])
  expect(isLooking()).toBe(false)
})
