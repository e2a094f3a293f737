import { expect, test } from 'vitest'
import { statusOf } from '../../../lab/support/doctor/statuses.ts'
import { type BranchId, makeTxid, systemClock } from '../../base/index.ts'
import { joinedName } from '../../protocol/index.ts'
import { Metrics } from './metrics.ts'

const status = statusOf(1, {
  commitIndex: 7,
  lastApplied: 7,
  log: { bytesOnDisk: 100, spaceLow: false },
  members: [
    { node: 1, role: 'voter', address: '', connected: false, lag: 0 },
    { node: 2, role: 'voter', address: '', connected: true, lag: 3 },
    { node: 3, role: 'voter', address: '', connected: false, lag: 9 },
  ],
  transactions: { ...statusOf(1).transactions, preparing: 1, decided: 2 },
  resources: [
    { name: 'flights', inDoubt: 1, oldestMs: 90_000, error: undefined },
    { name: 'hotels', oldestMs: undefined, error: 'gone' },
  ],
})

test('what a former leader remembers of the databases is not shown: its age would grow for ever', async () => {
  const metrics = new Metrics()
  const leading = await metrics.text(status)
  expect(leading).toContain('concordat_oldest_in_doubt_seconds{participant="flights"} 90\n')
  expect(leading).toContain('concordat_participant_up{participant="hotels"} 0\n')
  expect(leading).toContain('concordat_voters_alive 2\n')
  const following = await metrics.text({ ...status, serving: false })
  expect(following).not.toContain('participant="')
  expect(following).toContain('concordat_voters_alive 0\n')
})

test('a database that could not be scanned is not reported as free of branches', async () => {
  const lines = (await new Metrics().text(status)).split('\n')
  expect(lines.filter((line) => line.includes('hotels'))).toEqual(['concordat_participant_up{participant="hotels"} 0'])
})

test('beyond fifty databases the others share a label', async () => {
  const resources = Array.from({ length: 53 }, (_, at) => ({
    name: `d${at}`,
    inDoubt: 1,
    oldestMs: at,
    error: undefined,
  }))
  const text = await new Metrics().text({ ...status, resources })
  expect(text).toContain('concordat_in_doubt_branches{participant="other"} 3\n')
  expect(text).toContain('concordat_oldest_in_doubt_seconds{participant="other"} 0.052\n')
  expect(text).not.toContain('d50')
})

test('a store that does not acknowledge a decision has a branch in doubt', async () => {
  const participants = [{ name: 'accounts', instances: 0, late: { count: 2, oldestMs: 70_000 } }]
  const text = await new Metrics().text({ ...status, participants })
  expect(text).toContain('concordat_oldest_in_doubt_seconds{participant="accounts"} 70\n')
})

test('votes and the time without a leader count once, though messages are repeated', async () => {
  let nowMs = 0
  const metrics = new Metrics([], { ...systemClock, monotonicMs: () => nowMs })
  const at = (seconds: number) => {
    nowMs = seconds * 1_000
    return metrics.observer as Required<typeof metrics.observer>
  }
  const txid = makeTxid(0, new Uint8Array(10))
  const [first, second] = [0, 1] as [BranchId, BranchId]
  const participant = joinedName('0123456789ab', 'stock')
  const branches = [
    { branch: first, kind: 'local', participant: 'flights', vote: 'commit', evidence: undefined },
    { branch: second, kind: 'service', participant, vote: undefined, evidence: undefined },
  ] as const
  at(2).leading(1)
  for (const seconds of [3, 4]) at(seconds).requested(txid, branches, undefined)
  for (const seconds of [5, 6]) at(seconds).voted(txid, second, 'commit')
  at(6).decided(txid, { kind: 'committed' }, 3_000)
  at(8).ended(participant, 3_000)
  at(12).following(undefined)
  at(15)
  const text = await metrics.text(status)
  for (const line of [
    'decision_duration_seconds_sum{votes="gathered"} 3',
    'vote_duration_seconds_sum{participant="stock"} 2',
    'vote_duration_seconds_bucket{participant="stock",le="1"} 0',
    'vote_duration_seconds_bucket{participant="stock",le="2.5"} 1',
    'vote_duration_seconds_bucket{participant="stock",le="+Inf"} 1',
    'in_doubt_duration_seconds_sum{participant="stock"} 3',
    'leaderless_seconds_total 5',
  ])
    expect(text).toContain(`concordat_${line}\n`)
  expect(text, 'what is unknown is not 0').not.toMatch(/^concordat_(data_free|snapshot)/m)
})

test('counters of rare events begin at 0, so that the first one shows', async () => {
  expect(await new Metrics(['flights']).text(status)).toContain(
    'settled_total{participant="flights",by="resolver"} 0\n',
  )
})
