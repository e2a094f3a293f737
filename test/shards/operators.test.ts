// @module-tag slow
// The commands with several deciding databases.
import { afterAll, expect, test } from 'vitest'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { connect, type Database, Servers } from '../deciding-database/deployment.support.ts'
import { claimedIn, commitIn, FORCED, gidOf, operatorWith, rowsIn, WITNESS_TABLE } from './operators.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

/** Two shards that decide, and a database `c` that has the branches. */
async function shards() {
  const server = await servers.preparing()
  const urls = {
    a: await servers.database('pg', server),
    b: await servers.database('pg', server),
    c: await servers.database('pg', server),
  }
  const [a, b, c] = Object.entries(urls).map(([name, url]) => connect('pg', url, name)) as [
    Database,
    Database,
    Database,
  ]
  const withDeciders = (...named: string[]) =>
    operatorWith('--decide-in', named.join(','), '--resources', `c=${urls.c}`)
  let bookings = 0
  return {
    ...{ a, b, c, urls, withDeciders },
    all: withDeciders(`a=${urls.a}`, `b=${urls.b}`),
    prepare: (gid: string) =>
      c.query(`BEGIN; INSERT INTO bookings (id) VALUES (${++bookings}); PREPARE TRANSACTION '${gid}'`),
    booked: async () => (await c.query('SELECT id FROM bookings ORDER BY id')).map(({ id }) => id),
  }
}

test('P2: a branch is judged only by the database that its gid names', async () => {
  const { a, b, urls, all, withDeciders, prepare, booked } = await shards()
  // Both shards have the claims, so the wrong one would presume an abort.
  const [committed, undecided, unprepared] = [await claimedIn([a, b]), await claimedIn([a, b]), await claimedIn([a, b])]
  await commitIn(b, committed, ['c'])
  for (const txid of [committed, undecided]) await prepare(gidOf('b', txid))

  const onlyA = withDeciders(`a=${urls.a}`)
  expect((await onlyA.run('in-doubt')).stdout).toMatch(new RegExp(`^${committed} .* deciderNotGiven \\(b\\)`, 'm'))
  expect(await onlyA.problems()).toContainEqual(expect.objectContaining({ what: 'deciderNotGiven' }))
  const swapped = withDeciders(`a=${urls.b}`, `b=${urls.a}`)
  expect((await swapped.problems()).filter(({ what }) => what === 'deciderMisnamed')).toHaveLength(2)
  for (const wrong of [onlyA, withDeciders(urls.a), withDeciders(`b=${urls.a}`)]) {
    for (const target of [committed, gidOf('b', committed)])
      expect(await wrong.json('outcome', target, '--settle')).toMatchObject({ code: 1, kind: 'unknown' })
    for (const flags of [[], ['--abort', '--without-decision']])
      expect(await wrong.refusal('settle', committed, ...flags, ...FORCED)).toBe('2 SETTLE_NO_DECISION')
  }
  expect(await all.json('outcome', unprepared, '--settle')).toMatchObject({ code: 1, kind: 'unknown' })
  expect([await rowsIn(a), await rowsIn(b)]).toEqual([[], [`commit ${committed}`]])

  expect(await all.json('outcome', committed)).toMatchObject({ code: 0, kind: 'committed', decider: 'b' })
  expect(await all.json('outcome', undecided, '--settle')).toMatchObject({ code: 0, kind: 'aborted', decider: 'b' })
  const [port] = await freePorts(1)
  const withoutA = withDeciders(`a=postgres://postgres@127.0.0.1:${port}/a`, `b=${urls.b}`)
  expect(await withoutA.json('settle', committed, '--yes')).toMatchObject({
    code: 1,
    settlements: [{ found: 'committed' }],
  })
  expect(await withoutA.refusal('outcome', unprepared)).toBe('3 RESOURCE_UNAVAILABLE')
  expect(await all.json('settle', undecided, '--yes')).toMatchObject({ code: 0, settlements: [{ found: 'aborted' }] })
  expect(await all.json('outcome', undecided)).toMatchObject({ kind: 'aborted' })
  expect([await booked(), await rowsIn(a), await all.problems()]).toEqual([[1], [], []])
})

test('a branch of a single decideIn is decided by the only holder of its claim', async () => {
  const { a, b, all, prepare, booked } = await shards()
  await claimedIn([a, b])
  const [held, copied] = [await claimedIn([b], { isList: false }), await claimedIn([a, b], { isList: false })]
  for (const txid of [held, copied]) await prepare(gidOf(undefined, txid))
  expect((await all.json('in-doubt')).branches).toMatchObject([
    { verdict: 'undecided', decider: 'b' },
    { verdict: 'otherHistory' },
  ])
  expect(await all.json('settle', held, '--yes')).toMatchObject({ code: 0 })
  expect(await all.refusal('settle', copied, '--yes')).toBe('2 SETTLE_NO_DECISION')
  expect(await all.json('settle', copied, '--abort', '--without-decision', ...FORCED)).toMatchObject({ code: 0 })
  expect([await rowsIn(a), await rowsIn(b), await booked()]).toEqual([
    [`abort ${copied}`],
    [`abort ${held}`, `abort ${copied}`],
    [],
  ])
})

test('P9: a branch below the watermark waits for an operator, whose rollback is fenced in its own shard', async () => {
  const { a, b, all, prepare } = await shards()
  const txid = await claimedIn([a, b])
  await prepare(gidOf('b', txid))
  await b.query(`UPDATE concordat_decision_meta SET watermark_ms = ${Date.now()}`)
  expect(await all.refusal('settle', txid, '--yes')).toBe('2 SETTLE_NO_DECISION')
  expect(await all.json('settle', txid, '--abort', '--without-decision', ...FORCED)).toMatchObject({ code: 0 })
  expect([await rowsIn(a), await rowsIn(b)]).toEqual([[], [`abort ${txid}`]])
})

test('--trust-history applies to one named shard, and looks for the commits that this one has lost', async () => {
  const { a, b, c, urls, all, withDeciders, prepare } = await shards()
  const [ofA, ofB, lost] = [await claimedIn([a, b]), await claimedIn([a, b]), await claimedIn([a, b])]
  await prepare(gidOf('a', ofA))
  await prepare(gidOf('b', ofB))
  await c.query(`${WITNESS_TABLE}; INSERT INTO concordat_witness VALUES ('${gidOf('b', lost)}')`)
  for (const { query } of [a, b]) await query(`UPDATE concordat_decision_claim SET history = history || '0'`)
  const verdicts = async () => (await all.json('in-doubt')).branches.map(({ verdict }: { verdict: string }) => verdict)
  expect(await verdicts()).toEqual(['otherHistory', 'otherHistory'])
  expect(await all.problems()).toContainEqual(
    expect.objectContaining({ subject: 'decisions in b', what: 'commitsLost', txids: [lost] }),
  )

  for (const name of [[], ['c']])
    expect(await all.refusal('settle', '--trust-history', ...name, ...FORCED)).toBe('2 CONFIG_INVALID')
  expect(await withDeciders(urls.b).refusal('settle', '--trust-history', ...FORCED)).toBe('2 CONFIG_INVALID')
  expect(await all.refusal('settle', '--trust-history', 'b', ...FORCED)).toBe('2 SETTLE_AGAINST_DECISION')
  expect(await all.json('settle', '--trust-history', 'a', ...FORCED)).toMatchObject({
    code: 0,
    trusted: { decider: 'a' },
  })
  expect(await verdicts()).toEqual(['undecided', 'otherHistory'])
})

test('doctor checks the tables of every shard, and that each can prepare', async () => {
  const { a, urls, withDeciders } = await shards()
  await claimedIn([a])
  const managed = await servers.database('pg', await servers.deciding('pg'))
  const problems = await withDeciders(`a=${urls.a}`, `b=${managed}`).problems()
  expect(problems.map(({ subject, what }) => `${subject}: ${what}`)).toEqual([
    'deciding database b: preparedTransactionsOff',
    'decisions in b: tablesUnusable',
  ])
})
