// @module-tag search
// @module-tag slow
import { expect, test } from 'vitest'
import { verdictText } from '../../lab/history/index.ts'
import { amount } from '../../lab/support/base/extent.ts'
import { testNamespaces } from '../support/fixtures.support.ts'
import { pause, until } from '../support/waiting.support.ts'
import { ListClients } from './list-clients.support.ts'
import { ListFleet } from './list-fleet.support.ts'

/** Longer than an election, so that the others have a leader when a node wakes up and still believes to be it. */
const ASLEEP_MS = 1_000
const ROUNDS = amount(1, 4)

const leaderOf = (fleet: ListFleet): Promise<number> => until('a node leads', () => fleet.leader)

/** Waits until calls succeed again. */
async function goOn(clients: ListClients, count = 40): Promise<void> {
  const before = clients.done
  await until('transactions end well', () => clients.done >= before + count)
}

async function expectValid(clients: ListClients): Promise<void> {
  const verdict = await clients.judge()
  expect(verdict.valid, verdictText(verdict)).toBe(true)
  expect(verdict.size.appendsUnobserved).toBe(0)
}

test('while leaders are killed with -9 and paused, the log stays linearizable and loses nothing', async () => {
  const fleet = await ListFleet.start()
  const clients = new ListClients(fleet, 1)
  await goOn(clients)
  for (let round = 0; round < ROUNDS; round++) {
    const killed = await leaderOf(fleet)
    clients.fault('kill', killed)
    await fleet.kill(killed)
    await goOn(clients)
    await fleet.run(killed)
    const paused = await leaderOf(fleet)
    clients.fault('pause', paused)
    fleet.signal(paused, 'SIGSTOP')
    await pause(ASLEEP_MS)
    fleet.signal(paused, 'SIGCONT')
    await goOn(clients)
  }
  for (const node of fleet.nodes) await fleet.kill(node)
  await Promise.all(fleet.nodes.map((node) => fleet.run(node)))
  await goOn(clients)
  await expectValid(clients)
})

test('while connections are cut in one direction or both, the log stays linearizable and loses nothing', {
  tags: ['networks'],
}, async () => {
  const net = testNamespaces()
  const fleet = await ListFleet.start(net.hosts, (node) => net.through(node))
  const clients = new ListClients(fleet, 2)
  await goOn(clients)
  for (let round = 0; round < ROUNDS; round++) {
    const leader = await leaderOf(fleet)
    const others = fleet.nodes.filter((node) => node !== leader)
    const cuts = others.flatMap((other) =>
      round % 2 === 0
        ? [[leader, other]]
        : [
            [leader, other],
            [other, leader],
          ],
    )
    clients.fault('cut', leader)
    for (const [from, to] of cuts) net.cut(from!, to!)
    await pause(2 * ASLEEP_MS)
    for (const [from, to] of cuts) net.heal(from!, to!)
    await goOn(clients)
  }
  await expectValid(clients)
})
