import { expect, test } from 'vitest'
import { answerOf, silent, worse } from '../../../lab/support/doctor/statuses.ts'
import { Findings } from './finding.ts'
import { checkConnectedToLeader, checkKeyValueWriteLatency } from './key-value-checks.ts'

test('a participant takes part when just one process of its name is connected to the leader', () => {
  const judged = (instances: number) =>
    worse(checkConnectedToLeader('stock', [silent(2), answerOf(1, { participants: [{ name: 'stock', instances }] })]))
  expect(judged(1)).toEqual([])
  expect(judged(0)).toEqual(['error noInstance'])
  expect(judged(2)).toEqual(['error severalInstances'])
  expect(worse(checkConnectedToLeader('stock', [answerOf(1)])), 'the leader has never heard of it').toEqual([
    'error noInstance',
  ])
  expect(worse(checkConnectedToLeader('stock', [answerOf(2)]))).toEqual(['error noLeader'])
})

test('decisions that it does not acknowledge are a warning', () => {
  const participants = [{ name: 'stock', instances: 1, late: { count: 1, oldestMs: 90_000 } }]
  expect(worse(checkConnectedToLeader('stock', [answerOf(1, { participants })]))).toEqual(['warning notAcknowledged'])
})

test('a slow disk is a warning: locks are held for as long as a write takes', () => {
  const judged = (p50Ms: number, p99Ms: number) => {
    const findings = new Findings('data directory')
    checkKeyValueWriteLatency({ count: 100, p50Ms, p99Ms, maxMs: p99Ms }, findings)
    return worse(findings.found)
  }
  expect([judged(1, 20), judged(60, 80), judged(1, 2_000)]).toEqual([[], ['warning diskSlow'], ['warning diskSlow']])
})
