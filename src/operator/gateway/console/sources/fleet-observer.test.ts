import { expect, onTestFinished, test } from 'vitest'
import { VirtualClock } from '../../../../../lab/support/base/virtual-clock.ts'
import { type ClusterId, systemClock } from '../../../../base/index.ts'
import { listen, tcpNetwork, welcomeOf } from '../../../../protocol/wire/index.ts'
import { FleetObserver, type FleetObserverParts } from './fleet-observer.ts'

type Member = FleetObserverParts['members'][number]

/** Observes a server that answers every request with the status of a leader, the only member. */
async function startObserver(perSecond: number, others: readonly Member[] = []) {
  const seen = { connections: 0 }
  const listener = await listen({
    ...{ network: tcpNetwork(undefined), host: '127.0.0.1', port: 0, clock: systemClock },
    accept: () =>
      welcomeOf({ clusterId: 'test' as ClusterId, node: { nodeId: 1, storeId: '', durableIndex: 0 } as never }),
    onConnection: (connection) => {
      seen.connections++
      const history = { samples: [[clock.wallMs(), perSecond, 0, 1, 1, 0]], terms: [] }
      const json = JSON.stringify({
        wallMs: clock.wallMs(),
        node: 1,
        term: 1,
        serving: true,
        members: [{ node: 1, address }],
        history,
      })
      connection.onMessage = () => connection.send({ kind: 'adminResult', requestId: 1, json })
    },
  })
  const address: string = `127.0.0.1:${listener.port}`
  const clock = new VirtualClock()
  const members = [{ id: 1, address }, ...others]
  const observer = new FleetObserver({ members, hasApprovals: () => false, copyMs: 1_000, ask: {}, clock })
  onTestFinished(async () => {
    observer.close()
    await listener.close()
  })
  return { observer, clock, seen }
}

/** The number of connections in twenty seconds. */
async function observeLeader(perSecond: number): Promise<number> {
  const { observer, clock, seen } = await startObserver(perSecond)
  for (let second = 0; second < 20; second++) {
    await observer.observe()
    await clock.advance(1_000)
  }
  await observer.observe()
  return seen.connections
}

test('the branches of a busy leader are surveyed only every five seconds', async () => {
  // The history is still copied every second.
  expect(await observeLeader(500)).toBeLessThanOrEqual(21 + 2 * 5)
  expect(await observeLeader(499)).toBeGreaterThanOrEqual(2 * 20)
})

test('a configured node that is no longer a member is not reported as down', async () => {
  const stopped = await listen({
    ...{ network: tcpNetwork(undefined), host: '127.0.0.1', port: 0, clock: systemClock },
    accept: () =>
      welcomeOf({ clusterId: 'test' as ClusterId, node: { nodeId: 2, storeId: '', durableIndex: 0 } as never }),
    onConnection: () => {},
  })
  const address = `127.0.0.1:${stopped.port}`
  const { observer } = await startObserver(0, [{ id: 2, address }])
  await stopped.close()
  expect((await observer.observe()).coordinators.map(({ node }) => node)).toEqual([1])
})
