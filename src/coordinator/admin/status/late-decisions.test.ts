import { expect, test } from 'vitest'
import { branch, newTxid, settle, TestCoordinator } from '../../../../lab/support/coordinator/coordinator.ts'
import { lateDecisions } from './late-decisions.ts'

test('decisions that a participant has not acknowledged for more than a second are counted, at the leader', async () => {
  const bench = await TestCoordinator.leading()
  await settle()
  const late = () => Object.fromEntries(lateDecisions(bench.coordinator, bench.clock.monotonicMs()))
  const commit = () => bench.commit(newTxid(), [branch(0, 'flights'), branch(1, 'stock', 'kv', 'commit')])
  commit()
  await settle()
  expect(late(), 'it is on its way').toEqual({})
  await bench.clock.advance(3_000)
  commit()
  await settle()
  await bench.clock.advance(2_000)
  expect(late()).toEqual({ stock: { count: 2, oldestMs: 5_000 } })
  for (const { txid } of [...bench.coordinator.undelivered()]) bench.ack(txid, 1)
  expect(late(), 'a database is the resolver’s affair').toEqual({})
  commit()
  await settle()
  await bench.clock.advance(2_000)
  bench.log.follow()
  expect(late(), 'only the leader knows').toEqual({})
})
