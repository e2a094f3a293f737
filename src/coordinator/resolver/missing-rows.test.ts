import { expect, test } from 'vitest'
import { CLUSTER } from '../../../lab/support/coordinator/coordinator.ts'
import { type BranchId, makeGid, makeTxid, silentLogger, type Txid } from '../../base/index.ts'
import type { WitnessRows } from '../../databases/sql/index.ts'
import { Executions } from '../commit/executions.ts'
import { RunningTransactions } from '../commit/running-transactions.ts'
import { Ledger } from '../ledger/index.ts'
import { LostBranches, type LostBranchesParts } from './lost-branches.ts'

const BRANCH = 0 as BranchId
const [old, young] = [1_000, 9_000].map((ms) => makeTxid(ms, new Uint8Array(10))) as [Txid, Txid]
const gidOf = (txid: Txid) => makeGid(CLUSTER, txid, BRANCH)

/** Two finished commits without witness rows in the database. */
function lostBoth(
  coordinator: Partial<LostBranchesParts['coordinator']> = {},
  serverRun: WitnessRows['serverRun'] = async () => 'first',
) {
  const reported: Txid[] = []
  const lost = new LostBranches({
    resource: 'hotels',
    rows: { serverRun, missing: async (gids) => gids },
    clusterId: CLUSTER,
    logger: silentLogger,
    bounded: (call) => call,
    coordinator: {
      isLeading: true,
      finishedPages: [0],
      executions: new Executions(new Ledger(), new RunningTransactions(() => 0)),
      witnessed: () => [old, young].map((txid) => ({ txid, branch: BRANCH, table: '' })),
      transaction: () => undefined,
      evidenceBoundMs: () => 0,
      guard: undefined,
      lost: undefined,
      heuristic: (txid) => void reported.push(txid),
      ...coordinator,
    },
  })
  return { lost, reported }
}

test('a missing row is reported once in each run of the server', async () => {
  const { lost, reported } = lostBoth()
  await lost.check(new Set())
  await lost.check(new Set())
  expect(reported).toEqual([old, young])
})

test('a branch that is prepared again has no visible row, and is not lost', async () => {
  const { lost, reported } = lostBoth()
  await lost.check(new Set([gidOf(old)]))
  expect(reported).toEqual([young])
})

test.each(['guard', 'lost'] as const)(
  'a restored log (%s) does not know which rows the fleet before it has removed, so older ones are not missed',
  async (span) => {
    const { lost, reported } = lostBoth({ [span]: { fromMs: 0, beforeMs: 5_000 } })
    await lost.check(new Set())
    expect(reported).toEqual([young])
  },
)

test('when the server starts again amid the comparison, that is repeated: other branches may be prepared now', async () => {
  const runs = ['first', 'second', 'second', 'second']
  const { lost, reported } = lostBoth({}, async () => runs.shift()!)
  await lost.check(new Set())
  expect(reported).toEqual([])
  await lost.check(new Set([gidOf(old)]))
  expect(reported).toEqual([young])
})
