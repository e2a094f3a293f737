// @module-tag search
import { describe, expect, test } from 'vitest'
import { amount } from '../../support/base/extent.ts'
import { planOf } from '../faults/plan.ts'
import { SimRun } from '../run/sim-run.ts'
import { type RunReport, simulate } from '../run/simulation.ts'

/** The number of transactions in each run. */
const TRANSACTIONS = 60

/** Runs `kind` without faults, except those of the workload itself. */
function quietly(seed: number, kind: 'bank' | 'raw', noted: string[] = []): Promise<RunReport> {
  const plan = planOf(seed)
  const workload = { kind, applications: 2, transactions: TRANSACTIONS, durationMs: 4_000 }
  return simulate(
    { ...plan, faults: [], faultsMs: 4_000, workload },
    { onNote: ({ actor, what }) => noted.push(`${actor} ${what}`) },
  )
}

describe.each(['bank', 'raw'] as const)('the %s workload', (kind) => {
  test('comes to rest in a world without faults, with most of its work committed', async () => {
    // Some seeds have few accounts and slow databases, and most of their transactions abort. So the results of all
    // seeds count together.
    const seeds = [1, 2, 3, 4].slice(0, amount(2, 4))
    let committed = 0
    for (const seed of seeds) {
      const { failure, tally } = await quietly(seed, kind)
      expect(failure, `seed ${seed}`).toBeUndefined()
      expect(tally.committed, `seed ${seed}`).toBeGreaterThan(0)
      committed += tally.committed ?? 0
    }
    expect(committed).toBeGreaterThan((seeds.length * TRANSACTIONS) / 2)
  })

  test('is decided by its seed alone', { tags: ['slow'] }, async () => {
    const [first, again, other] = [await quietly(5, kind), await quietly(5, kind), await quietly(6, kind)]
    expect(again).toEqual(first)
    expect(other.hash).not.toBe(first.hash)
  })
})

/** The runs take seconds on an idle machine, and many times as long beside other work. */
const PATIENCE_MS = 600_000

test('in a world without faults a bank over databases, stores and services commits, and audits see all of it', {
  timeout: PATIENCE_MS,
}, async () => {
  let committed = 0
  let audits = 0
  for (const seed of [2, 3, 5]) {
    const { failure, tally } = await simulate({ ...planOf(seed, 'participants'), faults: [] })
    expect(failure, `seed ${seed}`).toBeUndefined()
    committed += tally.committed ?? 0
    audits += tally.audits ?? 0
  }
  expect(committed).toBeGreaterThan(60)
  expect(audits).toBeGreaterThan(3)
})

test('calls that join take part in the same bank: what they do commits with it, or not at all', {
  timeout: PATIENCE_MS,
}, async () => {
  const reports: RunReport[] = []
  for (const seed of [2, 7, 8]) reports.push(await simulate({ ...planOf(seed, 'joining'), faults: [] }))
  const sum = (count: (report: RunReport) => number | undefined): number =>
    reports.reduce((total, report) => total + (count(report) ?? 0), 0)
  expect(reports.flatMap(({ failure }) => failure ?? [])).toEqual([])
  expect(sum(({ tally }) => tally.committed)).toBeGreaterThan(30)
  expect(sum(({ tally }) => tally.audits)).toBeGreaterThan(0)
  expect(sum(({ marks }) => marks.get('joining: votes commit'))).toBeGreaterThan(15)
  expect(sum(({ marks }) => marks.get('joining: a stray is rolled back beside a commit'))).toBeGreaterThan(0)
})

test('the raw workload asks participants, contradicts itself and asks what became of it', async () => {
  const notes: string[] = []
  await quietly(3, 'raw', notes)
  for (const what of ['votes readOnly', 'votes abort', 'is told to commit', 'TXN_OTHER_BRANCHES', 'asks to abort']) {
    expect(
      notes.some((note) => note.includes(what)),
      what,
    ).toBe(true)
  }
})

test('a run fails when the coordinators do not know the databases of its applications', async () => {
  const { world, fleet, workload } = new SimRun(planOf(1, 'consensus'), undefined)
  workload.start()
  fleet.start({ resources: () => [] })
  await world.run(5_000)
  expect(world.failure?.check).toBe('configuration')
})
