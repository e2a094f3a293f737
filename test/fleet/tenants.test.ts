import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { askLeader } from '../../src/coordinator/admin-api/index.ts'
import { once } from '../../src/databases/sql/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import { openDatabase, type TenantSetup, tenantApplication } from './tenants.support.ts'

const PROGRAM = join(import.meta.dirname, 'tenant-application.support.ts')
const DECIDED = 'client.decision.heard'
const UNDECIDED = 'client.prepare.voted'
const EAGER = { scanMs: 100, graceMs: 100 }
/** Ends no branch. */
const PATIENT = { scanMs: 100, graceMs: 3_600_000 }

const servers = new LocalServers()
afterAll(() => servers.close())
let created = 0

async function startServer(kind: TenantSetup['kind']) {
  const server = await (kind === 'mysql' ? servers.startMariadb() : servers.startPostgres())
  const place = { kind, port: server.port, user: server.user }
  const rows = async (sql: string, name = kind === 'mysql' ? 'app' : 'postgres') => {
    const database = openDatabase(place, name)
    const result = await database.query(sql).finally(() => database.pool.end())
    return (Array.isArray(result) ? result[0] : (result as { rows: unknown }).rows) as Record<string, unknown>[]
  }
  const quoted = (name: string) => (kind === 'mysql' ? `\`${name}\`` : `"${name.replaceAll('"', '""')}"`)
  const createTenant = async (): Promise<string> => {
    const name = `Ünï "${created++}' ?#%41/..`
    await rows(`create database ${quoted(name)}`)
    await rows('create table accounts (id int primary key, balance int)', name)
    await rows('insert into accounts values (1, 0)', name)
    return name
  }
  const prepared = async () => (await rows(kind === 'mysql' ? 'xa recover' : 'select from pg_prepared_xacts')).length
  return {
    place,
    rows,
    prepared,
    resource: { name: 'eu', kind, url: server.url(), tenants: true },
    createTenants: async () => [await createTenant(), await createTenant()] as const,
    allow: (name: string, isAllowed: boolean) => rows(`alter database ${quoted(name)} allow_connections ${isAllowed}`),
    balances: (names: readonly string[]) =>
      Promise.all(names.map(async (name) => (await rows('select balance from accounts', name))[0]!.balance)),
    settled: () => until('no branch is prepared', async () => (await prepared()) === 0),
  }
}

const started = { postgres: once(() => startServer('postgres')), mysql: once(() => startServer('mysql')) }

async function withFleet(kind: TenantSetup['kind'], { tenants = true, resolver = PATIENT } = {}) {
  const server = await started[kind]()
  const fleet = await Fleet.start({ size: 1, config: { resources: [{ ...server.resource, tenants }], resolver } })
  const restart = async (changes: Parameters<Fleet['rewrite']>[1]): Promise<void> => {
    await fleet.kill(1)
    fleet.rewrite(1, changes)
    fleet.start(1)
    await fleet.leader()
  }
  return { server, fleet, restart, setup: { ...server.place, decider: { coordinators: fleet.addresses } } }
}

/** @returns the txid */
function crash(setup: TenantSetup, names: readonly string[], point: string): Promise<string> {
  return TestProcess.ordered(PROGRAM, { setup, names, point }).outputAt('SIGKILL')
}

/** A resolver may abort a transaction whose process stalls for the grace time. Then neither balance changes. */
async function untilCommitted(expected: readonly [number, number], attempt: () => Promise<unknown[]>): Promise<void> {
  const balances = await until('a transaction has committed', async () => {
    const found = await attempt()
    return found.some((balance) => balance !== expected[0] - 1) && found
  })
  expect(balances).toEqual(expected)
}

async function expectFinished(fleet: Fleet): Promise<void> {
  await until('the decisions are finished', async () => (await fleet.leader()).transactions.decided === 0)
  expect(await fleet.leader()).toMatchObject({ transactions: { heuristics: 0 }, unconfigured: [] })
}

describe.each(['postgres', 'mysql'] as const)('tenants in %s', (kind) => {
  const tags = kind === 'mysql' ? ['slow', 'mariadb'] : ['slow']

  test('a fleet ends the branches of a killed application in tenants that are newer than itself', {
    tags,
  }, async () => {
    const { server, fleet, setup } = await withFleet(kind, { resolver: { scanMs: 100, graceMs: 500 } })
    const names = await server.createTenants()
    const recover = async (point: string) => {
      await crash(setup, names, point)
      await server.settled()
      return server.balances(names)
    }
    expect(await recover(UNDECIDED)).toEqual([0, 0])
    await untilCommitted([1, 1], () => recover(DECIDED))
    // Both branches are committed, and only the server's evidence says so.
    await untilCommitted([2, 2], () => recover('client.ack.before-send'))
    await expectFinished(fleet)
    expect(JSON.stringify(await fleet.leader())).not.toContain('Ünï')
  })

  test('a deadlock between two tenants of one server has one victim', { tags }, async () => {
    const { server, setup } = await withFleet(kind)
    const names = await server.createTenants()
    await using application = await tenantApplication(setup)
    const locked = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const results = await Promise.allSettled(
      [0, 1].map((first) =>
        application.concordat.transaction(async () => {
          await application.run(names[first]!, 'update accounts set balance = balance + 1')
          locked[first]!.resolve()
          await locked[1 - first]!.promise
          await application.run(names[1 - first]!, 'update accounts set balance = balance + 1')
        }),
      ),
    )
    expect(results.filter(({ status }) => status === 'rejected')).toMatchObject([{ reason: { reason: 'deadlock' } }])
    await server.settled()
    expect(await server.balances(names)).toEqual([1, 1])
  })
})

describe('tenants in PostgreSQL', { tags: ['slow'] }, () => {
  test('tenants that the leader could not recover are refused, until it has the setting', async () => {
    const { server, setup, restart } = await withFleet('postgres', { tenants: false })
    const names = await server.createTenants()
    const refusal = (words: string) => ({ code: 'TXN_UNSUPPORTED', message: expect.stringContaining(words) })
    await using application = await tenantApplication(setup)
    await expect(application.credit(names)).rejects.toMatchObject(refusal('Set tenants: true'))
    // Neither of these prepares a branch.
    await application.credit([names[0]])
    await application.concordat.transaction(async () => {
      for (const name of names) await application.run(name, 'select 1')
    })
    await restart({ resources: [server.resource] })
    await application.concordat.ping({ timeoutMs: 120_000 })
    await application.credit(names)
    await using serverless = await tenantApplication({ ...setup, hasServers: false })
    await expect(serverless.credit(names)).rejects.toMatchObject(refusal('no option servers'))
    expect([await server.prepared(), await server.balances(names)]).toEqual([0, [2, 1]])
  })

  test('a leader without the setting keeps the decision, and a closed tenant is reported and delays no other', async () => {
    const { server, fleet, setup, restart } = await withFleet('postgres')
    const names = await server.createTenants()
    const txid = await crash(setup, names, DECIDED)
    await restart({ resources: [{ ...server.resource, tenants: false }], resolver: EAGER })
    const { unconfigured } = await until('the branches are reported', async () => {
      const status = await fleet.leader()
      return status.unconfigured?.[0] !== undefined && status
    })
    expect([unconfigured, await server.prepared()]).toEqual([[{ name: 'eu/tenants', branches: 2 }], 2])

    await server.allow(names[0], false)
    await restart({ resources: [server.resource] })
    await until('the open tenant has committed', async () => (await server.prepared()) === 1)
    const error = await until('the other is reported', async () => (await fleet.leader()).resources[1]?.error)
    expect(error).toContain(`in the tenant ${JSON.stringify(names[0])}`)
    expect(await fleet.outcome(txid)).toEqual({ kind: 'committed' })
    await server.allow(names[0], true)
    await expectFinished(fleet)
    expect(await server.balances(names)).toEqual([1, 1])
  })

  test('an operator sees in which tenant a branch is and what it locks, and can end it', async () => {
    const { server, fleet, setup } = await withFleet('postgres')
    const names = await server.createTenants()
    const txid = await crash(setup, names, DECIDED)
    const patience = { timeoutMs: 120_000 }
    const { branches, resources } = await until('the tenants are inspected', async () => {
      const answer = await askLeader(fleet.addresses, { method: 'in-doubt', waitMs: 60_000 }, patience)
      return answer.branches.every(({ tables }) => tables.length > 0) && answer
    })
    const expected = { resource: 'eu/tenants', decision: { kind: 'committed' }, tables: [{ name: 'public.accounts' }] }
    expect(branches).toMatchObject([expected, expected])
    expect(resources[1]!.notes.join()).toContain(JSON.stringify(names[1]))
    for (const { branch } of branches) {
      const override = { txid, branch, action: 'commit', by: 'ann', reason: 'test', waitMs: 60_000 } as const
      await askLeader(fleet.addresses, { method: 'settle.force', ...override }, patience)
    }
    expect([await server.prepared(), await server.balances(names)]).toEqual([0, [1, 1]])
  })

  test('an embedded coordinator ends the branches that its last run left in tenants', async () => {
    const server = await started.postgres()
    const names = await server.createTenants()
    const setup = { ...server.place, decider: { data: testFolder() } }
    const recover = async (point: string) => {
      await crash(setup, names, point)
      await using _application = await tenantApplication(setup)
      await server.settled()
      return server.balances(names)
    }
    await untilCommitted([1, 1], () => recover(DECIDED))
    expect(await recover(UNDECIDED)).toEqual([1, 1])
  })
})
