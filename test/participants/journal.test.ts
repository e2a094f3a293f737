import { fileURLToPath } from 'node:url'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { SEED } from '../../lab/support/base/extent.ts'
import { Prng } from '../../src/base/index.ts'
import { service } from '../../src/client/index.ts'
import type { LocalServer } from '../../src/demo/local-databases/index.ts'
import { testServers } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { pause, until } from '../support/waiting.support.ts'
import { application, Instance } from './booking.support.ts'
import { PurseStore } from './purse.support.ts'
import type { PurseOrders } from './purse-service.ts'

const PROGRAM = fileURLToPath(new URL('./purse-service.ts', import.meta.url))
const MOMENTS = ['inPrepare', 'inCommit'] as const
const RUN_MS = 4_000
const RUN_MS_MAX = 600_000

/** One of two services that keep purse and journal in a database of their own. */
class Purse {
  readonly name: string
  readonly store: PurseStore
  readonly #orders: PurseOrders

  constructor(fleet: Fleet, server: LocalServer, sign: 1 | -1) {
    this.name = sign < 0 ? 'giver' : 'taker'
    const database = server.url(this.name)
    this.#orders = { name: this.name, coordinators: fleet.addresses, clusterId: fleet.cluster, database, sign }
    this.store = new PurseStore(database)
    onTestFinished(() => this.store.close())
  }

  async start(die?: PurseOrders['die']): Promise<Instance> {
    return Instance.start(this.name, PROGRAM, { ...this.#orders, die })
  }
}

async function stage() {
  const servers = testServers()
  const [fleet, server] = await Promise.all([
    Fleet.start({ size: 1, config: { participants: ['giver', 'taker'] } }),
    servers.startPostgres(),
  ])
  const admin = new pg.Client({ connectionString: server.url() })
  await admin.connect()
  for (const name of ['giver', 'taker']) await admin.query(`CREATE DATABASE ${name}`)
  await admin.end()
  const purses = [new Purse(fleet, server, -1), new Purse(fleet, server, 1)] as const
  for (const { store } of purses) await store.make()
  return { fleet, server, purses, concordat: application(fleet) }
}

test('P1, P4: services are killed amid prepare and commit, their database too, and at the end no money is lost or made', {
  tags: ['slow'],
}, async () => {
  const seed = SEED + 1
  const prng = new Prng(seed)
  const { server, purses, concordat } = await stage()
  const instances = await Promise.all(purses.map((purse) => Promise.all([purse.start(), purse.start()])))
  const counts = { committed: 0, failed: 0, kills: 0 }
  const told = new Map<string, 'committed' | 'aborted' | 'unknown'>()
  const begunMs = performance.now()
  const goesOn = (): boolean => {
    const ranMs = performance.now() - begunMs
    return ranMs < RUN_MS || (ranMs < RUN_MS_MAX && (counts.committed < 5 || counts.kills < 2))
  }
  const transfer = async (): Promise<void> => {
    let txid = ''
    try {
      await concordat.transaction({ timeoutMs: 2_000 }, async (tx) => {
        txid = tx.txid
        const body = JSON.stringify({ amount: 1 + prng.below(9) })
        for (const pair of instances) {
          const { name, url } = pair[prng.below(2)] as Instance
          const branch = await tx.enlist(service(name))
          const answer = await fetch(url, { method: 'POST', headers: branch.headers(), body })
          if (!answer.ok) throw new Error(await answer.text())
        }
      })
      told.set(txid, 'committed')
      counts.committed += 1
    } catch (error) {
      told.set(txid, (error as { code?: string }).code === 'TXN_OUTCOME_UNKNOWN' ? 'unknown' : 'aborted')
      counts.failed += 1
    }
  }
  const worker = async (): Promise<void> => {
    while (goesOn()) await transfer()
  }
  const killer = async (): Promise<void> => {
    for (let round = 1; goesOn(); round++) {
      await pause(100 + prng.below(400))
      counts.kills += 1
      if (round % 4 === 0) {
        await server.kill()
        await server.restart()
        continue
      }
      const which = prng.below(2)
      const pair = instances[which]!
      const place = prng.below(2)
      await pair[place]!.process.kill()
      // Every second one kills itself at the worst moment of its first branch.
      pair[place] = await purses[which]!.start(round % 2 === 0 ? undefined : MOMENTS[prng.below(2)])
    }
  }
  await Promise.all([killer(), ...Array.from({ length: 4 }, worker)])
  // Both instances of a service may have killed themselves: then no instance is left that could end its branches.
  const ended = await Promise.all(
    instances.map(async (pair, which) => {
      const dead = pair.filter(({ process }) => !process.isRunning)
      for (const _ of dead) await purses[which]!.start()
      return dead.length
    }),
  )

  const context = `seed ${seed}, ${JSON.stringify({ ...counts, ended })}`
  await until(
    'no branch is in doubt, and journal and work agree',
    async () => (await Promise.all(purses.map(({ store }) => store.odd()))).flat().length === 0,
  ).catch(async (error: Error) => {
    expect(await Promise.all(purses.map(({ store }) => store.odd())), `${context}: ${error.message}`).toEqual([[], []])
  })
  const [given, taken] = await Promise.all(purses.map(({ store }) => store.booked()))
  expect(given, context).toEqual(taken)
  const [lost, won] = await Promise.all(purses.map(({ store }) => store.gain()))
  expect(lost! + won!, context).toBe(0)
  for (const [txid, outcome] of told) {
    if (outcome !== 'unknown')
      expect(given?.includes(txid), `${txid} was ${outcome}; ${context}`).toBe(outcome === 'committed')
  }
  expect(counts.committed, context).toBeGreaterThanOrEqual(5)
  console.info(context)
})
