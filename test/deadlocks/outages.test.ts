// @module-tag search
// @module-tag slow
// With several deciding databases, transactions that wait because of one server must leave the pools of the others to the rest.
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { amount } from '../../lab/support/base/extent.ts'
import { needsOf, testEach } from '../../lab/support/base/tags.ts'
import { connect, isPostgres, Servers } from '../deciding-database/deployment.support.ts'
import { until } from '../support/waiting.support.ts'
import { createShard, type Ending, Replica } from './replicas.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

/** Resolves with the failures, when there are `count`. */
function failuresOf(endings: readonly Promise<Ending>[], count: number): Promise<readonly Ending[]> {
  const failures: Ending[] = []
  for (const ending of endings) void ending.then((each) => each === 'survived' || failures.push(each))
  return until(`${count} transactions have failed`, () => failures.length >= count && failures)
}

async function survivorsAmong(endings: readonly Promise<Ending>[]): Promise<number> {
  return (await Promise.all(endings)).filter((ending) => ending === 'survived').length
}

const DRIVERS = (['pg', 'MariaDB', 'MySQL'] as const).slice(0, amount(2, 3))

testEach(DRIVERS, (driver) => needsOf(driver))('%s: a fifth of a pool waits for a branch in doubt', async (driver) => {
  const [a, b] = await Promise.all([createShard(servers, driver, 'a'), createShard(servers, 'pg', 'b')])
  const replica = new Replica({ shards: [b, a], isList: true })
  const update = 'UPDATE bookings SET guest = 1 WHERE id = 0'
  const dead = connect(driver, a.url, 'a', 1)
  if (isPostgres(driver)) await dead.query(`BEGIN; ${update}; PREPARE TRANSACTION 'x'`)
  else {
    for (const sql of ["XA START 'x'", update, "XA END 'x'", "XA PREPARE 'x'"]) await dead.query(sql)
    await dead.query('KILL CONNECTION_ID()').catch(() => {})
  }

  const holder = (await replica.begin([b, 1])).finish([a, 0])
  const behindHolder = replica.run([b, 1])
  expect(await holder).toMatchObject({
    reason: 'unavailable',
    message: expect.stringContaining('others waited for its locks'),
  })
  expect(await behindHolder).toBe('survived')

  const waiters = Array.from({ length: 12 }, () => replica.run([a, 0]))
  const blocked = {
    reason: 'unavailable',
    participant: 'a',
    retryable: true,
    message: expect.stringContaining('in doubt'),
  }
  expect(await failuresOf(waiters, 10)).toMatchObject(Array(10).fill(blocked))
  expect(await replica.run([a, 2], [b, 2])).toBe('survived')
  await connect(driver, a.url, 'a').query(isPostgres(driver) ? "ROLLBACK PREPARED 'x'" : "XA ROLLBACK 'x'")
  expect(await survivorsAmong(waiters)).toBe(2)
})

test('a fifth of a pool waits for another server that is silent', { tags: ['mariadb'] }, async () => {
  const [a, b] = await Promise.all([createShard(servers, 'MariaDB', 'a'), createShard(servers, 'pg', 'b')])
  const replica = new Replica({ shards: [b, a], isList: true })
  await replica.run([a, 9], [b, 9])
  const holders = await Promise.all([0, 1, 2, 3, 4, 5, 6, 7].map((id) => replica.begin([b, id])))
  const pid = (await servers.deciding('MariaDB')).pid!
  process.kill(pid, 'SIGSTOP')
  onTestFinished(() => void process.kill(pid, 'SIGCONT'))

  const waiters = holders.map((tx, id) => tx.finish([a, id]))
  const blocked = {
    reason: 'unavailable',
    participant: 'a',
    retryable: true,
    message: expect.stringContaining('not answered'),
  }
  expect((await failuresOf(waiters, 6)).slice(0, 6)).toMatchObject(Array(6).fill(blocked))
  expect(await replica.run([b, 8])).toBe('survived')
})
