import { expect, test } from 'vitest'
import { CLUSTER, LOCAL, newTxid, settle, TestCoordinator } from '../../../lab/support/coordinator/coordinator.ts'
import type { Reply } from '../../protocol/requests.ts'
import { localClient } from './local-client.ts'

const request = (timeoutMs = 5_000) => ({ clusterId: CLUSTER, txid: newTxid(), timeoutMs, branches: LOCAL })

/** Holds the reply as soon as it has arrived. */
function watch(promise: Promise<Reply>): { reply: Reply | undefined } {
  const watched: { reply: Reply | undefined } = { reply: undefined }
  void promise.then((reply) => {
    watched.reply = reply
  })
  return watched
}

test('a request waits for its coordinator to lead', async () => {
  const bench = new TestCoordinator()
  await bench.coordinator.start()
  const coordinators = localClient(bench.coordinator, bench.clock)
  expect(await coordinators.clusterId({ timeoutMs: 1 })).toBe(CLUSTER)
  const watched = watch(coordinators.commit(request()))
  await bench.clock.advance(1_000)
  expect(watched.reply).toBeUndefined()
  bench.log.lead()
  await bench.clock.advance(100)
  expect(watched.reply).toEqual({ kind: 'outcome', outcome: { kind: 'committed' } })
})

test('a request whose leadership was lost is repeated with the same txid and hears the decision', async () => {
  const bench = await TestCoordinator.leading()
  bench.log.held = true
  const watched = watch(localClient(bench.coordinator, bench.clock).commit(request()))
  await settle()
  bench.log.follow(1)
  await bench.clock.advance(100)
  bench.log.lead()
  bench.log.held = false
  await bench.clock.advance(100)
  expect(watched.reply).toEqual({ kind: 'outcome', outcome: { kind: 'committed' } })
  expect(bench.coordinator.status().committedCount).toBe(1)
})

test('P8: when the time is over, what may have taken effect is unknown, whatever the last refusal was', async () => {
  const bench = await TestCoordinator.leading()
  bench.log.held = true
  const watched = watch(localClient(bench.coordinator, bench.clock).commit(request(1_000)))
  await settle()
  bench.log.follow()
  await bench.clock.advance(2_000)
  expect(watched.reply).toMatchObject({ kind: 'refused', code: 'OUTCOME_PENDING' })
})

test('P8: a request that is never answered is unknown when its time is over', async () => {
  const bench = await TestCoordinator.leading()
  bench.log.held = true
  const watched = watch(localClient(bench.coordinator, bench.clock).commit(request(1_000)))
  await bench.clock.advance(2_000)
  expect(watched.reply).toMatchObject({ kind: 'refused', code: 'OUTCOME_PENDING' })
})

test('a refusal that repeating can not change comes at once', async () => {
  const bench = await TestCoordinator.leading()
  const coordinators = localClient(bench.coordinator, bench.clock)
  expect(await coordinators.commit({ ...request(), branches: [] })).toMatchObject({ code: 'TXN_VOTES_INCOMPLETE' })
})

test('a running transaction is presumed aborted only after its application has asked to settle it', async () => {
  const bench = await TestCoordinator.leading()
  const coordinators = localClient(bench.coordinator, bench.clock)
  const txid = newTxid()
  const ask = (settles: boolean) => coordinators.inquire({ clusterId: CLUSTER, txid, settle: settles }, 5_000)
  coordinators.running?.([txid])
  await ask(false)
  const resolver = bench.inquire(txid)
  await settle()
  expect(resolver.word).toBe('preparing')
  expect(await ask(true)).toMatchObject({ outcome: { kind: 'aborted' } })
})
