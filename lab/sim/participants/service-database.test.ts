import { expect, test } from 'vitest'
import { systemClock } from '../../../src/base/index.ts'
import { Oracle } from '../oracle/index.ts'
import { type HandlerBranch, ServiceDatabase } from './service-database.ts'

const A: HandlerBranch = { gid: 'a', txid: 't1', branch: 0 }
const B: HandlerBranch = { gid: 'b', txid: 't2', branch: 0 }

function opened() {
  const failed: string[] = []
  const fail = (check: string): void => void failed.push(check)
  const oracle = new Oracle({ nowMs: 0, fail })
  const database = new ServiceDatabase('cards', 2, 100, oracle, fail)
  const work = (branch: HandlerBranch, amount: number) =>
    database.work(systemClock, branch, { operation: 'op', account: 1, amount, isLocked: true }, 0)
  return { database, oracle, failed, work }
}

test('reserved work is visible only to its branch, keeps its lock until the end, and is booked once', async () => {
  const { database, oracle, failed, work } = opened()
  expect(await work(A, -30)).toBe(70)
  await expect(work(B, 0)).rejects.toThrow('stays locked')
  expect(database.prepare(A)).toBeUndefined()
  await expect(work(B, 0)).rejects.toThrow('stays locked')
  oracle.branches.askedToCommit('t1')
  database.commit(A)
  database.commit(A)
  // An instance that was down for long drops branches that it takes for aborted.
  database.abort(A)
  expect(await work(B, 0)).toBe(70)
  expect(database.prepare(B)).toBe('readOnly')
  expect(database.locked()).toEqual([])
  expect(database.found().accounts.map(({ balance }) => balance)).toEqual([100, 70])
  expect(database.found().effects).toHaveLength(1)
  expect(failed).toEqual([])
})

test('P7: a decision that is acknowledged before it is carried out is found', async () => {
  const { database, oracle, failed, work } = opened()
  await work(A, 5)
  database.prepare(A)
  database.acknowledged(A.gid)
  expect(failed).toEqual(['P7'])
  oracle.branches.askedToCommit('t1')
  database.commit(A)
  database.acknowledged(A.gid)
  expect(failed).toEqual(['P7'])
})

test('P1: a commit of what was never prepared is found', async () => {
  const { database, failed, work } = opened()
  await work(A, 5)
  database.commit(A)
  expect(failed).toEqual(['P1'])
})
