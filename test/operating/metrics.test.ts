// @module-tag slow
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { programOf } from '../../scripts/lib/needs.ts'
import { makeGid, parseBranchId } from '../../src/base/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { post } from '../gateway/gateway.support.ts'
import { asCluster, BOTH, newTxid } from '../support/decisions.support.ts'
import { testFolder, testServers } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { root } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

async function get(port: number, path: string): Promise<{ readonly code: number; readonly text: string }> {
  const answer = await fetch(`http://127.0.0.1:${port}${path}`)
  return { code: answer.status, text: await answer.text() }
}

/** The value of a series, named as the page names it. */
async function value(port: number, series: string): Promise<number | undefined> {
  const { text } = await get(port, '/metrics')
  const line = text.split('\n').find((each) => each.startsWith(`${series} `))
  return line === undefined ? undefined : Number(line.slice(series.length))
}

test('a coordinator counts its decisions, says whether it is ready, and every metric stands in the manual', async () => {
  const [port = 0] = await freePorts(1)
  const fleet = await Fleet.start({ size: 1, config: { metrics: { listen: `127.0.0.1:${port}` } } })
  expect(await get(port, '/livez')).toEqual({ code: 200, text: 'ok\n' })
  await expect
    .poll(() => get(port, '/readyz'))
    .toMatchObject({ code: 200, text: expect.stringContaining('[+] hears from a leader') })
  expect((await get(port, '/')).code).toBe(404)
  expect((await fetch(`http://127.0.0.1:${port}/metrics`, { method: 'POST' })).status).toBe(405)

  const request = { clusterId: asCluster(fleet.cluster), txid: newTxid(), participant: undefined, branches: BOTH }
  expect((await fleet.port().abort(request, 60_000)).kind).toBe('outcome')
  await until('the abort is counted', async () => {
    return (await value(port, 'concordat_transactions_total{outcome="aborted"}')) === 1
  })
  expect(await value(port, 'concordat_leading')).toBe(1)
  expect(await value(port, 'concordat_voters_alive')).toBe(1)

  const { text } = await get(port, '/metrics')
  const shown = new Set([...text.matchAll(/^# TYPE (concordat_\w+)/gm)].map(([, name]) => name))
  const page = readFileSync(join(root, 'docs/reference/metrics.md'), 'utf8')
  const rows = page.split('\n').filter((line) => line.startsWith('| `concordat_'))
  const told = new Set(
    rows.flatMap((row) => [...row.split('|')[1]!.matchAll(/`(concordat_\w+)`/g)].map(([, name]) => name)),
  )
  expect(told).toEqual(shown)
  for (const file of ['alerts.yaml', 'dashboard.json']) {
    const asked = readFileSync(join(root, 'examples/monitoring', file), 'utf8').matchAll(
      /(concordat_\w+?)(?:_bucket|_count)?\b/g,
    )
    const names = [...asked].map(([, name]) => name)
    expect(names, file).not.toEqual([])
    for (const name of names) expect(shown, file).toContain(name)
  }
})

test('the leader tells which sessions wait behind a prepared branch, and how many places for branches are left', async () => {
  const servers = testServers()
  const database = await servers.startPostgres({ settings: { max_prepared_transactions: '7' } })
  const [port = 0, gatewayPort] = await freePorts(2)
  const fleet = await Fleet.start({
    size: 1,
    config: {
      http: { listen: `127.0.0.1:${gatewayPort}` },
      snapshots: { entries: 1 },
      metrics: { listen: `127.0.0.1:${port}` },
      resources: [{ name: 'flights', kind: 'postgres', url: database.url() }],
      // The branch stays: its application may still end it.
      resolver: { graceMs: 600_000 },
    },
  })
  const pool = new pg.Pool({ connectionString: database.url(), max: 2 })
  onTestFinished(() => pool.end())
  pool.on('error', () => {})
  const txid = newTxid()
  const gid = makeGid(asCluster(fleet.cluster), txid, parseBranchId(0))
  await pool.query('CREATE TABLE seats (id int PRIMARY KEY)')
  await pool.query(`BEGIN; INSERT INTO seats VALUES (1); PREPARE TRANSACTION '${gid}'`)
  const waiting = pool.query('INSERT INTO seats VALUES (1)')
  const about = (name: string): Promise<number | undefined> => value(port, `concordat_${name}{participant="flights"}`)
  await until('the waiting session is seen', async () => (await about('blocked_sessions')) === 1)
  expect(await about('prepared_slots')).toBe(7)
  expect(await about('prepared_slots_used')).toBe(1)
  expect(await about('blocked_session_seconds_total')).toBeGreaterThan(0)
  expect(await value(port, 'concordat_disk_write_duration_seconds_count')).toBeGreaterThan(0)
  expect(await about('participant_looked_timestamp_seconds')).toBeGreaterThan(1e9)
  expect(await value(port, 'concordat_data_free_bytes')).toBeGreaterThan(0)

  const url = `http://127.0.0.1:${gatewayPort}/v1/transactions`
  await post(`${url}/${txid}/branches/0/settle`, { action: 'abort', reason: 'it blocks' })
  await waiting
  await expect.poll(() => about('in_doubt_duration_seconds_count')).toBe(1)
  const { body: unprepared } = await post(url, { participants: ['flights'] })
  await post(`${url}/${unprepared.txid}/commit`, { branches: unprepared.branches })
  for (const series of [
    'branches_settled_total{participant="flights",by="operator"}',
    'vote_duration_seconds_count{participant="flights"}',
    'aborts_total{reason="votedAbort",participant="flights"}',
    'http_request_duration_seconds_count{route="/v1/transactions/{txid}/commit",code="409"}',
  ])
    await expect.poll(() => value(port, `concordat_${series}`), { message: series }).toBe(1)
  await expect.poll(() => about('in_doubt_duration_seconds_count')).toBe(2)
  await expect.poll(() => value(port, 'concordat_snapshot_timestamp_seconds')).toBeGreaterThan(1e9)
})

test('the probes answer while the coordinator’s thread hangs, and say so', async () => {
  const [port = 0] = await freePorts(1)
  const fleet = await Fleet.prepare({ size: 1, config: { metrics: { listen: `127.0.0.1:${port}` } } })
  const hang = join(fleet.directory, 'hang.cjs')
  writeFileSync(
    hang,
    "setTimeout(() => process.on('SIGHUP', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)))",
  )
  fleet.start(1, ['env', `NODE_OPTIONS=--require=${hang}`])
  await fleet.leader()
  process.kill(fleet.pidOf(1)!, 'SIGHUP')
  await expect
    .poll(() => get(port, '/livez'))
    .toEqual({ code: 503, text: 'the coordinator has not answered for 5 s\n' })
  await fleet.kill(1)
})

test('a port that another program has is named at the start', async () => {
  const [port = 0] = await freePorts(1)
  await Fleet.start({ size: 1, config: { metrics: { listen: `127.0.0.1:${port}` } } })
  const other = await Fleet.prepare({ size: 1, config: { metrics: { listen: `127.0.0.1:${port}` } } })
  other.startAll()
  await until('it ends', () => other.running.length === 0)
  expect(other.logs()).toContain(`metrics.listen: 127.0.0.1:${port} can't be used: another program listens there`)
})

test.each(['alerts', 'saga-alerts', 'outbox-alerts'])(
  'each of the %s comes when it should, and not before',
  { tags: ['promtool'] },
  (file) => {
    const folder = testFolder()
    const tests = readFileSync(join(root, `test/operating/${file}.test.yaml`), 'utf8')
    writeFileSync(join(folder, 'test.yaml'), tests.replace('ALERTS', join(root, `examples/monitoring/${file}.yaml`)))
    const said = execFileSync(programOf('promtool'), ['test', 'rules', join(folder, 'test.yaml')], { encoding: 'utf8' })
    expect(said).toContain('SUCCESS')
  },
)
