// @module-tag search
import { join } from 'node:path'
import type pg from 'pg'
import { expect, onTestFailed, test } from 'vitest'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { SECRET } from '../../lab/support/joined-call.ts'
import { Prng } from '../../src/base/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { pause, until } from '../support/waiting.support.ts'

const KILLS = amount(12, 30)
/** Transfers between two kills. */
const MOVED_MIN = 2
const ACCOUNTS = 16

/** A process that is killed and started again; resolves when it is at work. */
class Program {
  readonly #program: string
  readonly #orders: object
  #process: TestProcess | undefined

  constructor(program: string, orders: object) {
    this.#program = join(import.meta.dirname, program)
    this.#orders = orders
  }

  async start(): Promise<void> {
    this.#process = TestProcess.node([this.#program, JSON.stringify(this.#orders)])
    await this.#process.firstLine()
  }

  async kill(): Promise<void> {
    await this.#process?.kill()
  }
}

test('P1, P7: callers and called services are killed at random, and no money is made or lost, nor anything left open', {
  tags: ['slow'],
}, async () => {
  const seed = SEED + 1
  onTestFailed(() => console.error(`seed ${seed}`))
  const prng = new Prng(seed)
  const servers = testServers()
  const [near, far] = await Promise.all([servers.startPostgres(), servers.startPostgres()])
  const pools = [near, far].map((server) => testPool({ connectionString: server.url(), max: 2 }))
  for (const pool of pools) {
    await pool.query('create table accounts (id int primary key, balance int not null)')
    await pool.query('insert into accounts select id, 1000000 from generate_series(0, $1) id', [ACCOUNTS - 1])
  }
  const resources = [
    { name: 'near', kind: 'postgres' as const, url: near.url() },
    { name: 'far', kind: 'postgres' as const, url: far.url() },
  ]
  const fleet = await Fleet.start({ config: { resources } })
  const [port = 0] = await freePorts(1)
  const { addresses: coordinators, cluster } = fleet
  const service = new Program('./transfer-service.mjs', { coordinators, cluster, secret: SECRET, url: far.url(), port })
  const caller = new Program('./transfer-caller.mjs', {
    coordinators,
    secret: SECRET,
    url: near.url(),
    service: `http://127.0.0.1:${port}/`,
    accounts: ACCOUNTS,
  })
  const victims = [service, caller]
  await Promise.all(victims.map((victim) => victim.start()))

  const numberOf = async (pool: pg.Pool | undefined, sql: string): Promise<number> =>
    Number((await pool!.query<{ n: string }>(sql)).rows[0]?.n)
  const totals = (): Promise<number[]> =>
    Promise.all(pools.map((pool) => numberOf(pool, 'select sum(balance) as n from accounts')))
  const whole = ACCOUNTS * 1_000_000

  const movedNow = async (): Promise<number> => whole - (await totals())[0]!

  // Each kill waits for transfers to succeed again, so that it interrupts work however slow the machine is.
  for (let kill = 0; kill < KILLS; kill++) {
    const before = await movedNow()
    await until('money moves', async () => (await movedNow()) >= before + MOVED_MIN)
    await pause(prng.below(100))
    const victim = prng.pick(victims)
    await victim.kill()
    await victim.start()
  }
  await Promise.all(victims.map((victim) => victim.kill()))

  // Whatever the dead left is settled by the coordinators alone.
  await until('nothing is prepared, and nothing waits', async () => {
    const sql = 'select count(*) as n from pg_prepared_xacts'
    const prepared = await Promise.all(pools.map((pool) => numberOf(pool, sql)))
    return prepared.every((count) => count === 0) && (await fleet.leader()).transactions.decided === 0
  })
  const [kept = 0, got = 0] = await totals()
  const moved = whole - kept
  console.info(`moved ${moved} with ${KILLS} kills`)
  expect(got - whole).toBe(moved)
  expect(moved).toBeGreaterThanOrEqual(KILLS * MOVED_MIN)
  expect((await fleet.leader()).transactions.heuristics).toBe(0)
})
