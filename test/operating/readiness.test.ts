import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { startSlowLink } from '../../lab/support/etcd/faulty-members.ts'
import { freePorts, LocalEtcd } from '../../src/demo/local-databases/index.ts'
import { Decisions } from '../support/decisions.support.ts'
import { Fleet } from '../support/fleet.support.ts'

/** Gives each coordinator a metrics port. @returns a function that asks one of them for a path */
async function withProbes(fleet: Fleet): Promise<(id: number, path?: string) => Promise<string>> {
  const ports = await freePorts(fleet.ids.length)
  for (const id of fleet.ids) fleet.rewrite(id, { metrics: { listen: `127.0.0.1:${ports[id - 1]}` } })
  return (id, path = '/readyz') =>
    fetch(`http://127.0.0.1:${ports[id - 1]}${path}`).then(
      async (answer) => `${answer.status} ${await answer.text()}`,
      () => 'no answer',
    )
}

test('a new fleet becomes ready, and a rolling update proceeds on readiness', { tags: ['slow'] }, async () => {
  const fleet = await Fleet.prepare()
  const ask = await withProbes(fleet)
  fleet.startAll()
  for (const id of fleet.ids) await expect.poll(() => ask(id)).toMatch(/^200/)
  const decisions = new Decisions(fleet)
  const port = fleet.port()
  for (const id of fleet.ids.toReversed()) {
    await fleet.end(id, 'SIGTERM')
    for (let count = 0; count < 20; count++) await decisions.decide(port, 60_000)
    const { commitIndex } = await fleet.leader()
    for (const other of fleet.running) await expect.poll(() => ask(other)).toMatch(/^200/)
    fleet.start(id)
    await expect.poll(() => ask(id)).toMatch(/^200/)
    expect((await fleet.status(id))?.lastApplied).toBeGreaterThanOrEqual(commitIndex)
  }
})

test('a follower that hears the leader is not ready before it has the leader’s entries', {
  tags: ['slow'],
}, async () => {
  const fleet = await Fleet.prepare()
  const ask = await withProbes(fleet)
  const links = await Promise.all(fleet.ids.map((id) => startThrottledLink(fleet.addressOf(id))))
  const members = links.map(({ address }, at) => ({ id: at + 1, address }))
  for (const id of fleet.ids) fleet.rewrite(id, { members, listen: fleet.addressOf(id) })
  fleet.startAll()
  await fleet.whole()
  await fleet.end(3, 'SIGTERM')
  const port = fleet.port()
  const decisions = new Decisions(fleet)
  decisions.start(port, 50)
  await expect.poll(() => decisions.answers.size).toBeGreaterThan(3_000)
  await decisions.stop()
  const { commitIndex } = await fleet.leader()
  for (const link of links) link.isSlow = true
  fleet.start(3)
  await expect.poll(() => ask(3)).toMatch(/^200/)
  expect((await fleet.status(3))?.lastApplied).toBeGreaterThanOrEqual(commitIndex)
})

/** A TCP proxy. Connections that begin while it is slow carry 40 KB/s. */
async function startThrottledLink(target: string): Promise<{ readonly address: string; isSlow: boolean }> {
  const server = createServer((near) => {
    const far = connect(Number(target.split(':')[1]), '127.0.0.1')
    const { isSlow } = link
    async function* throttle(source: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
      for await (const bytes of source) {
        for (let at = 0; at < bytes.length; at += 4_000) {
          yield bytes.subarray(at, at + 4_000)
          if (isSlow && bytes.length > 1_000) await sleep(100)
        }
      }
    }
    for (const [from, to] of [
      [near, far],
      [far, near],
    ] as const)
      pipeline(from, throttle, to.setNoDelay(), () => {})
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const link = { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, isSlow: false }
  return link
}

test('no coordinator is ready while etcd does not answer, however long its lease', {
  tags: ['slow', 'etcd'],
}, async () => {
  const etcd = await LocalEtcd.start()
  onTestFinished(() => etcd.stop())
  const link = await startSlowLink(etcd.endpoints[0]!)
  const fleet = await Fleet.prepare({
    size: 2,
    config: { log: { kind: 'etcd', endpoints: [link.url], leaseSeconds: 60 } },
  })
  const ask = await withProbes(fleet)
  fleet.startAll()
  for (const id of fleet.ids) await expect.poll(() => ask(id)).toMatch(/^200/)
  link.delayMs = Number.POSITIVE_INFINITY
  for (const id of fleet.ids) await expect.poll(() => ask(id)).toMatch(/^503.*\[-\] has caught up/s)
  link.delayMs = 0
  for (const id of fleet.ids) await expect.poll(() => ask(id)).toMatch(/^200/)
})
