// @module-tag search
// @module-tag slow
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { amount, seeds } from '../../lab/support/base/extent.ts'
import { needsOf, testEach } from '../../lab/support/base/tags.ts'
import { Prng } from '../../src/base/index.ts'
import type { LockView } from '../../src/databases/sql/index.ts'
import { connect, type Driver, Servers } from '../deciding-database/deployment.support.ts'
import { startPgBouncer } from '../support/pgbouncer.support.ts'
import { until } from '../support/waiting.support.ts'
import type { Orders, Shard } from './application.support.ts'
import { createShard, type Ending, Replica, type Row, type Transaction, untilWaiting } from './replicas.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const VICTIM = { reason: 'deadlock', retryable: true }

/** Shards with the same kind of driver share a server, which does not see their cycles either. */
function createShards(...drivers: readonly Driver[]): Promise<Shard[]> {
  return Promise.all(drivers.map((driver, index) => createShard(servers, driver, `shard${index}`)))
}

/** Each has committed once, so that the decision tables exist. */
async function startReplicas(count: number, orders: Orders): Promise<Replica[]> {
  const replicas = Array.from({ length: count }, () => new Replica(orders))
  for (const replica of replicas) await replica.run(...orders.shards.map((shard): Row => [shard, 9]))
  return replicas
}

function shuffled<T>(items: readonly T[], prng: Prng): T[] {
  const left = [...items]
  return items.flatMap(() => left.splice(prng.below(left.length), 1))
}

/** Expects that the youngest of the candidates is the only victim. */
async function expectOneVictim(ring: readonly Transaction[], endings: readonly Promise<Ending>[], candidates = ring) {
  const youngest = candidates
    .map(({ txid }) => txid)
    .sort()
    .at(-1)
  expect(await Promise.all(endings)).toMatchObject(ring.map(({ txid }) => (txid === youngest ? VICTIM : 'survived')))
}

/** Two transactions that each hold row 0 in one shard, and then want it in the other. */
async function cross([a, b]: readonly Shard[], [one, other]: readonly Replica[]) {
  const ring = [await one!.begin([a!, 0]), await other!.begin([b!, 0])]
  return { ring, endings: [ring[0]!.finish([b!, 0]), ring[1]!.finish([a!, 0])] }
}

const MIXES = ['pg + MySQL + MariaDB + postgres.js', 'MariaDB + MariaDB', 'pg + postgres.js + pg']
const driversIn = (mix: string) => mix.split(' + ') as Driver[]
const eachOf = (mixes: readonly string[]) => testEach(mixes, (mix) => needsOf(...driversIn(mix)))

eachOf(MIXES)('%s: a cycle has one victim, which is never a transaction that only queues for its rows', async (mix) => {
  const shards = await createShards(...driversIn(mix))
  const replicas = await startReplicas(amount(2, 4), { shards })
  for (const seed of seeds(amount(2, 6))) {
    const prng = new Prng(seed)
    const order = shuffled(shards, prng)
    const rows = Array.from({ length: 2 + (seed % 4) }, (_, at): Row => [order[at % order.length]!, at])
    const ring: Transaction[] = []
    for (const row of rows) ring.push(await prng.pick(replicas).begin(row))
    // The youngest of all. It holds a row elsewhere, and is the first in the queue for a row of the cycle.
    const queued = (await prng.pick(replicas).begin([order[1]!, 8])).finish(rows[0]!)
    await untilWaiting(order[0]!, 1)
    const endings = ring.map((tx, at) => tx.finish(rows[(at + 1) % rows.length]!))
    // One that holds and waits in the same session is like any other program's.
    const spanning = ring.filter((_, at) => rows[at]![0] !== rows[(at + 1) % rows.length]![0])
    await expectOneVictim(ring, endings, spanning)
    expect(await queued).toBe('survived')
  }
})

testEach(MIXES, (mix) => ['long', ...needsOf(...driversIn(mix))])(
  '%s: random transfers over hot rows and small pools all commit in the end',
  async (mix) => {
    const shards = await createShards(...driversIn(mix))
    const replicas = await startReplicas(3, { shards, max: 4 })
    const transfers = amount(1, 2)
    const transfer = async (replica: Replica, rows: readonly Row[]): Promise<void> => {
      const ending = await replica.run(...rows)
      if (ending === 'survived') return
      expect(ending).toMatchObject(VICTIM)
      await transfer(replica, rows)
    }
    const callers = seeds(12).map(async (seed) => {
      const prng = new Prng(seed)
      for (let done = 0; done < transfers; done++) {
        const rows = shuffled(shards, prng).map((shard): Row => [shard, prng.below(shards.length > 2 ? 1 : 2)])
        await transfer(replicas[seed % 3]!, rows.slice(0, 2))
      }
    })
    await Promise.all(callers)
    const sums = shards.map(async ({ driver, url, name }) => {
      const [row] = await connect(driver, url, name).query('SELECT sum(guest) AS total FROM bookings WHERE id < 9')
      return Number(row!.total)
    })
    expect((await Promise.all(sums)).reduce((a, b) => a + b)).toBe(2 * transfers * callers.length)
  },
)

test('a chain of waits has no victim while another deadlock is found, and leaves no lock behind', async () => {
  const shards = await createShards('pg', 'pg')
  const [a, b] = shards as [Shard, Shard]
  const replicas = await startReplicas(2, { shards })
  const chain = [
    [a, 1],
    [b, 2],
    [a, 3],
    [b, 4],
  ] satisfies Row[]
  const links = await Promise.all(chain.map((row, at) => replicas[at % 2]!.begin(row)))
  const waiting = links.slice(1).map((tx, at) => tx.finish(chain[at]!))
  const { ring, endings } = await cross(shards, replicas)
  await expectOneVictim(ring, endings)
  expect(await Promise.all([links[0]!.finish(), ...waiting])).toEqual(chain.map(() => 'survived'))
  const { query } = connect('pg', a.url, a.name)
  await until(
    'no notice is left',
    async () => (await query("SELECT 1 FROM pg_locks WHERE locktype = 'advisory'")).length === 0,
  )
})

test('transactions that lock in two shards at the same time have one victim', async () => {
  const shards = await createShards('postgres.js', 'pg')
  const [a, b] = shards as [Shard, Shard]
  const [one, other] = await startReplicas(2, { shards })
  const ring = [await one!.begin([a, 0]), await other!.begin([b, 0])]
  await expectOneVictim(
    ring,
    ring.map((tx) =>
      tx.lock([a, 0], [b, 0]).then(
        () => tx.finish(),
        (failure) => failure,
      ),
    ),
  )
})

test.for([1, 2])('a cycle through pools that are full of its waiters has one victim, in %i replicas', async (count) => {
  const shards = await createShards('pg', 'pg')
  const [a, b] = shards as [Shard, Shard]
  const replicas = await startReplicas(count, { shards, max: 3 })
  const [one, other = one] = replicas as [Replica, Replica?]
  const older = await one.begin([a, 0])
  const younger = await other.begin([b, 0])
  // They take the sessions that the two will need.
  const queued = count === 1 ? [one.run([b, 0])] : [one, one].map((each) => each.run([b, 0]))
  await untilWaiting(b, count)
  if (count === 2) queued.push(other.run([a, 0]), other.run([a, 0]))
  if (count === 2) await untilWaiting(a, 2)
  const endings = await Promise.all([older.finish([b, 1]), younger.finish([a, 0])])
  const victim = { ...VICTIM, message: expect.stringContaining('waited for a session') }
  expect(endings).toMatchObject(count === 1 || older.txid > younger.txid ? [victim, 'survived'] : ['survived', victim])
  expect(await Promise.all(queued)).toEqual(queued.map(() => 'survived'))
})

test('tenants whose pools are full of waiters have one victim', { tags: ['mariadb'] }, async () => {
  const all = await createShards('pg', 'MariaDB', 'pg', 'MariaDB')
  const tenants = all.slice(2).map((shard) => ({ ...shard, name: new URL(shard.url).pathname.slice(1) }))
  const [a, b] = tenants as [Shard, Shard]
  const [one, other] = await startReplicas(2, { shards: all.slice(0, 2), tenants, isList: true })
  const ring = [await one!.begin([a, 0], [b, 1]), await other!.begin([a, 1], [b, 0])]
  const queued = [one!.run([a, 0]), other!.run([b, 0])]
  await Promise.all([untilWaiting(a, 1), untilWaiting(b, 1)])
  await expectOneVictim(ring, [ring[0]!.finish([b, 0]), ring[1]!.finish([a, 0])])
  expect(await Promise.all(queued)).toEqual(['survived', 'survived'])
})

/** Expects that both still wait, by ending the deadlock from outside. */
async function expectNoVictim([one, other]: readonly Replica[], [first, second]: readonly Promise<Ending>[]) {
  await other!.process.kill()
  expect(await Promise.race([first, second])).toBe('survived')
  return one!.warnings
}

test('with deadlockDetection off, a cycle outlasts one that other replicas end', async () => {
  const shards = await createShards('pg', 'pg')
  const [a, b] = shards as [Shard, Shard]
  const [off, [on]] = [await startReplicas(2, { shards, deadlockDetection: false }), await startReplicas(1, { shards })]
  const { endings } = await cross(shards, off)
  const ring = [await on!.begin([a, 1]), await on!.begin([b, 1])]
  await expectOneVictim(ring, [ring[0]!.finish([b, 1]), ring[1]!.finish([a, 1])])
  expect(await expectNoVictim(off, endings)).toEqual([])
})

test('without PROCESS a replica says once that it detects nothing', { tags: ['mariadb'] }, async () => {
  const [a, b] = (await createShards('pg', 'MariaDB')) as [Shard, Shard]
  const url = Object.assign(new URL(b.url), { username: 'plain' })
  const { query } = connect('MariaDB', b.url, b.name)
  await query("CREATE USER plain@'127.0.0.1'")
  await query(`GRANT ALL ON ${url.pathname.slice(1)}.* TO plain@'127.0.0.1'`)
  const shards = [a, { ...b, url: url.href }]
  const replicas = await startReplicas(2, { shards })
  const { endings } = await cross(shards, replicas)
  await until('the replica warns', () => replicas[0]!.warnings.length > 0)
  expect(await expectNoVictim(replicas, endings)).toEqual([
    expect.stringMatching(/"shard1" are not detected.*Grant its user PROCESS/),
  ])
})

test('behind PgBouncer a replica says once that it detects nothing', { tags: ['pgbouncer'] }, async () => {
  const [a, b] = (await createShards('pg', 'pg')) as [Shard, Shard]
  const shards = [a, { ...b, url: await startPgBouncer(b.url, 6) }]
  const replicas = await startReplicas(2, { shards })
  const { endings } = await cross(shards, replicas)
  await until('the replica warns', () => replicas[0]!.warnings.length > 0)
  expect(await expectNoVictim(replicas, endings)).toEqual([expect.stringMatching(/"shard1" are not detected.*a proxy/)])
})

testEach(['MariaDB', 'MySQL'] as const, (driver) => needsOf(driver))(
  '%s: a copy of the waits that is not refreshed is not used',
  async (driver) => {
    const [{ url }] = (await createShards(driver)) as [Shard]
    const { resource, query } = connect(driver, url, 'hotels')
    await query('SET GLOBAL TRANSACTION ISOLATION LEVEL READ COMMITTED')
    onTestFinished(async () => void (await query('SET GLOBAL TRANSACTION ISOLATION LEVEL REPEATABLE READ')))
    const read = async (view: LockView, meanwhile?: () => Promise<unknown>) => {
      const reading = await view.plan(0)
      const dueMs = performance.now() + reading.delayMs
      await until('the reading is due', async () => {
        await meanwhile?.()
        return performance.now() >= dueMs
      })
      return reading.read()
    }
    const monitor = () => query('SELECT 1 FROM information_schema.innodb_trx')
    await until('a reading is outdated', async () => (await read(resource.lockWaits!.view!, monitor)) === undefined)
    // Only new sessions have the isolation level.
    const { view } = connect(driver, url, 'hotels').resource.lockWaits!
    expect(await until('a reading is new', () => read(view!))).toEqual([])
  },
)
