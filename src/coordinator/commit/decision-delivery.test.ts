import { expect, test } from 'vitest'
import { newTxid, settle, TestCoordinator } from '../../../lab/support/coordinator/coordinator.ts'

/** A committed transaction, and a caller that waits up to 2 s for its branch 1. */
async function waiting() {
  const bench = await TestCoordinator.leading()
  const txid = newTxid()
  bench.commit(txid)
  await settle()
  const caller = { wakes: 0 }
  bench.coordinator.whenAcknowledged(
    txid,
    ({ branch }) => branch === 1,
    2_000,
    () => caller.wakes++,
  )
  return { bench, txid, caller }
}

test('the ACK of a branch wakes the caller that waits for it, once, although other branches are missing', async () => {
  const { bench, txid, caller } = await waiting()
  expect(caller.wakes).toBe(0)
  bench.ack(txid, 1)
  expect(caller.wakes).toBe(1)
  await bench.clock.advance(2_000)
  expect(caller.wakes).toBe(1)
})

test('without that ACK the caller waits until its limit, and a late ACK does not wake it again', async () => {
  const { bench, txid, caller } = await waiting()
  bench.ack(txid, 0)
  await bench.clock.advance(1_999)
  expect(caller.wakes).toBe(0)
  await bench.clock.advance(1)
  expect(caller.wakes).toBe(1)
  bench.ack(txid, 1)
  expect(caller.wakes).toBe(1)
})
