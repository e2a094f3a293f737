import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { type IssuerId, issueTxid, silentLogger } from '../../src/base/index.ts'
import { Concordat, RECOVERY_CHANNEL, type RecoveryStatus, service } from '../../src/client/index.ts'
import type { Finding } from '../../src/operator/doctor/index.ts'
import { joining } from '../../src/participant/joining/index.ts'
import { connect, type Driver, Servers } from '../deciding-database/deployment.support.ts'
import { openPage, visit, watchFaults } from '../gateway/browser.support.ts'
import { startConsole } from '../gateway/shop.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { concordat, LONG_TIMEOUT } from '../support/program.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const FORCED = ['--without-decision', '--reason', 'checked by hand', '--yes']

async function listen(listener: RequestListener): Promise<string> {
  const server = createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

function operatorOf(flags: readonly string[], env: Record<string, string> = { CONCORDAT_SECRET: SECRET }) {
  const run = (...args: string[]) => concordat([...args, ...flags, ...LONG_TIMEOUT], { env })
  const json = async (...args: string[]) => {
    const { code, stdout } = await run(...args, '--json')
    return { code, ...JSON.parse(stdout) }
  }
  const problems = async (): Promise<readonly string[]> =>
    ((await json('doctor')).findings as Finding[])
      .filter(({ level, subject }) => level !== 'ok' && !subject.includes('database'))
      .map(({ what, message }) => `${what}: ${message}`)
  return { run, json, problems }
}

/** `orders` decides, and the service `stock` books the id in its path. The caller's decisions never reach it, but the operator's do. */
async function openShop({ driver = 'pg' as Driver, isList = false } = {}) {
  const ordersUrl = await servers.database('pg', await servers.deciding('pg'))
  const itemsUrl = await servers.database(
    driver,
    await (driver === 'pg' ? servers.preparing() : servers.deciding(driver)),
  )
  const [orders, items] = [connect('pg', ordersUrl, 'orders'), connect(driver, itemsUrl, 'items')]
  const joins = await joining({ name: 'stock', secret: SECRET, resources: [items.resource], create: true })
  onTestFinished(() => joins.close())
  const serve = joins.node(async ({ url }, response) => {
    if (!/^\/\d+$/.test(url!)) return response.writeHead(404).end()
    await items.book(Number(url!.slice(1)))
    return response.end()
  })
  const blocked = { paths: /\/v1\/(commit|abort)/ }
  const [url, blocking] = await Promise.all([
    listen(serve),
    listen((request, response) =>
      blocked.paths.test(request.url!) ? response.writeHead(503).end() : serve(request, response),
    ),
  ])
  const replica = (): Concordat => {
    const caller = new Concordat({
      ...{ secret: SECRET, create: true, closeTimeoutMs: 1, logger: silentLogger },
      decideIn: isList ? [orders.resource] : orders.resource,
      resources: [service('stock', { url: `${blocking}/concordat` })],
    })
    onTestFinished(() => caller.close())
    return caller
  }
  /** Leaves a committed transaction whose call was executed twice. The commit row lists the execution that booked 2. */
  async function commitAndDie(): Promise<string> {
    const [caller, begun] = [replica(), Promise.withResolvers<string>()]
    const committing = caller.transaction(async (tx) => {
      const headers = await tx.headers()
      await fetch(`${url}/1`, { headers })
      tx.joined((await fetch(`${url}/2`, { headers })).headers)
      begun.resolve(tx.txid)
    })
    const txid = await Promise.race([begun.promise, committing.then(() => '')])
    await expect.poll(() => orders.query(`SELECT 1 FROM concordat_decision WHERE txid = '${txid}'`)).toHaveLength(1)
    await caller.close()
    return txid
  }
  const booked = async () => (await items.query('SELECT id FROM bookings ORDER BY id')).map(({ id }) => id)
  const decideIn = ['--decide-in', `orders=${ordersUrl}`]
  const flags = [...decideIn, '--resources', `stock=${url}/concordat`]
  return { url, ordersUrl, itemsUrl, orders, items, blocked, decideIn, flags, replica, commitAndDie, booked }
}

test.for([
  { driver: 'pg', isList: false },
  { driver: 'MariaDB', isList: true },
] as const)(
  'settle commits the listed branch of a service, and rolls back its stray: %j',
  { tags: ['slow', 'mariadb'] },
  async (options) => {
    const shop = await openShop(options)
    const { run, json, problems } = operatorOf(shop.flags)
    const txid = await shop.commitAndDie()

    const { stdout } = await run('in-doubt')
    for (const verdict of ['committed', 'stray'])
      expect(stdout).toMatch(new RegExp(`^${txid} +\\d+ +stock .* ${verdict} `, 'm'))
    expect(stdout).toMatch(/^stock +service +2 .* ok$/m)
    const { branches } = await json('in-doubt')
    const { gid } = branches.find(({ verdict }: { verdict: string }) => verdict === 'stray')
    expect(await json('outcome', gid)).toMatchObject({ code: 0, kind: 'aborted', verdict: 'stray' })
    expect(await json('outcome', txid)).toMatchObject({ code: 0, kind: 'committed' })
    expect(await json('settle', gid, '--commit', '--against-decision', '--yes')).toMatchObject({
      error: { code: 'SETTLE_AGAINST_DECISION' },
    })
    expect(await problems()).toEqual([])

    expect(await json('settle', txid, '--commit', '--yes')).toMatchObject({ code: 0, settlements: { length: 2 } })
    expect([await shop.booked(), await shop.items.resource.inDoubt.list()]).toEqual([[2], []])
    expect(await problems()).toEqual([])
  },
)

test('settle leaves a running caller alone, and rolls back the branch of a dead one', async () => {
  const shop = await openShop()
  const { json } = operatorOf(shop.flags)
  const caller = shop.replica()
  let txid = ''
  const failing = caller.transaction(async (tx) => {
    await tx.fetch(`${shop.url}/1`)
    expect(await json('settle', tx.txid, '--yes')).toMatchObject({ code: 3, error: { code: 'SETTLE_TOO_EARLY' } })
    txid = tx.txid
    await Promise.race([caller.close(), once(tx.signal, 'abort')])
  })
  await expect(failing).rejects.toMatchObject({ reason: 'closed' })
  await caller.close()
  expect(await json('settle', txid, '--yes')).toMatchObject({ code: 0, settlements: [{ found: 'aborted' }] })
  expect([await shop.booked(), await shop.items.resource.inDoubt.list()]).toEqual([[], []])
})

test('doctor finds a service that is left out, unreachable, misnamed, or has another secret', {
  tags: ['slow'],
}, async () => {
  const shop = await openShop()
  const txid = await shop.commitAndDie()
  const given = (resource: string) => [...shop.decideIn, '--resources', resource]
  const broken = await listen((request) => request.socket.destroy())
  expect(await operatorOf(shop.decideIn).problems()).toEqual([expect.stringMatching(/^rowsNotCleaned: .* "stock"/)])
  for (const [operator, cause] of [
    [operatorOf(given(`stock=${broken}/concordat`)), 'socket hang up'],
    [operatorOf(given(`stack=${shop.url}/concordat`)), 'it answers as stock'],
    [operatorOf(shop.flags, { CONCORDAT_SECRET: SECRET, CONCORDAT_SECRET_STOCK: `not ${SECRET}` }), '401'],
  ] as const) {
    const [first] = await operator.problems()
    expect([first, first?.includes(SECRET)]).toEqual([expect.stringMatching(`^serviceNoAnswer: .*${cause}`), false])
  }
  expect(await operatorOf(given(`stock=${broken}/concordat`)).json('in-doubt')).toMatchObject({ code: 1, branches: [] })
  expect(await operatorOf(shop.flags, { CONCORDAT_SECRET: '' }).run('in-doubt')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('set CONCORDAT_SECRET'),
  })

  const file = join(testFolder(), 'secret')
  writeFileSync(file, `${SECRET}\n`)
  const fromFile = operatorOf(shop.flags, { CONCORDAT_SECRET: '', CONCORDAT_SECRET_FILE: file })
  expect(await fromFile.json('in-doubt')).toMatchObject({ code: 0, branchCount: 2 })

  // While the service is down, its database can stand in for it.
  const direct = operatorOf(given(`items=${shop.itemsUrl}`), {})
  expect(await direct.json('in-doubt')).toMatchObject({ branchCount: 2, notGiven: ['stock'] })
  expect(await direct.json('settle', txid, '--yes')).toMatchObject({ code: 0 })
  expect(await shop.booked()).toEqual([2])
})

test('without its decision, a branch of a service is ended only by name', { tags: ['slow'] }, async () => {
  const shop = await openShop()
  const { json } = operatorOf(shop.flags)
  const committed = await shop.commitAndDie()
  const [{ cluster }] = (await json('settle', committed, '--yes')).settlements.map(({ gid }: { gid: string }) => ({
    cluster: gid.split('_')[1],
  }))
  const txid = issueTxid(Date.now() - 120_000, 1 as IssuerId, 0)
  const gidOf = (branch: number): string => `cdt_${cluster}_${txid}_${branch}`
  for (const id of [64, 128, 192])
    await shop.items.query(`BEGIN; INSERT INTO bookings (id) VALUES (${id}); PREPARE TRANSACTION '${gidOf(id)}'`)

  expect((await json('settle', txid, '--commit', ...FORCED)).error.message).toContain('with --branch')
  expect(await json('settle', txid, '--branch', '64', '--commit', ...FORCED)).toMatchObject({ code: 0 })

  // The owner of the service has only its database.
  const owner = operatorOf(['--database', shop.itemsUrl], {})
  expect((await owner.run('in-doubt')).stdout).toMatch(new RegExp(`cdt_at-.*^${txid} +128 .*joined calls`, 'ms'))
  expect((await owner.json('settle', gidOf(128), '--abort', '--yes')).error.code).toBe('SETTLE_NO_DECISION')
  expect(await owner.json('settle', gidOf(128), '--abort', ...FORCED)).toMatchObject({ code: 0 })

  // Unreadable tables must not look like a service without branches.
  await shop.orders.query('ALTER TABLE concordat_decision_meta RENAME TO hidden')
  expect(await json('in-doubt')).toMatchObject({
    code: 1,
    resources: [{}, { error: expect.stringContaining('decision tables') }],
  })
  expect((await json('outcome', gidOf(192))).error.code).toBe('DECISION_TABLES_UNUSABLE')
  await shop.orders.query('ALTER TABLE hidden RENAME TO concordat_decision_meta')
  expect(await json('settle', txid, '--abort', ...FORCED)).toMatchObject({ code: 0 })
  expect([await shop.booked(), await shop.items.resource.inDoubt.list()]).toEqual([[2, 64], []])
})

test('the metrics of a caller include the branches in a service, and a service that it cannot list', async () => {
  const shop = await openShop()
  const txid = await shop.commitAndDie()
  const statuses: RecoveryStatus[] = []
  const collect = (status: unknown): void => void statuses.push(status as RecoveryStatus)
  subscribe(RECOVERY_CHANNEL, collect)
  onTestFinished(() => void unsubscribe(RECOVERY_CHANNEL, collect))
  const caller = shop.replica()
  const left = { resource: 'stock', txid, reason: 'unavailable' }
  expect(await caller.resolve()).toMatchObject({
    inDoubt: [left, left],
    problems: [{ kind: 'finishing', resource: 'stock' }],
  })
  expect(Math.min(caller.oldestInDoubtMs, statuses.at(-1)!.oldestInDoubtMs)).toBeGreaterThan(0)

  shop.blocked.paths = /./
  expect(await caller.resolve()).toMatchObject({
    unavailable: ['stock'],
    problems: expect.arrayContaining([expect.objectContaining({ kind: 'listing', resource: 'stock' })]),
  })
  shop.blocked.paths = /^$/
  await expect.poll(() => caller.resolve()).toMatchObject({ inDoubt: [], unavailable: [], problems: [] })
  expect([await shop.booked(), caller.oldestInDoubtMs, statuses.at(-1)!.oldestInDoubtMs]).toEqual([[2], 0, 0])
})

test('the console shows a service, its branches and its strays', { tags: ['slow', 'chromium'] }, async () => {
  const shop = await openShop()
  const txid = await shop.commitAndDie()
  vi.stubEnv('CONCORDAT_SECRET', SECRET)
  onTestFinished(() => void vi.unstubAllEnvs())
  const urls = [`orders=${shop.ordersUrl}`, `stock=${shop.url}/concordat`, `stack=${shop.url}/elsewhere/concordat`]
  const [{ link, home, origin }, page] = await Promise.all([startConsole(...urls), openPage()])
  const faults = watchFaults(page, origin)
  await visit(page, 'service-overview', link, /stock in doubt HTTP service 2 .* stack unreadable/)
  await visit(page, 'service-in-doubt', `${home}/in-doubt`, /stock: in doubt for [^:]* left out of the commit/)
  await visit(page, 'service-transaction', `${home}/transactions/${txid}`, /Committed.*It wrote to orders and stock\./)
  expect([faults, (await page.content()).includes(SECRET)]).toEqual([[], false])
  await operatorOf(shop.flags).run('settle', txid, '--yes')
})
