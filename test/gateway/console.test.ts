import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { isLongRun } from '../../lab/support/base/extent.ts'
import { pemFile } from '../../lab/support/certificates/index.ts'
import { type BranchId, type IssuerId, issueTxid, makeGid, type Txid } from '../../src/base/index.ts'
import { asCluster, newTxid, votedBranch } from '../support/decisions.support.ts'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { concordat, root } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'
import { chromiumPath, MARKUP, openPage, picture, watchFaults } from './browser.support.ts'
import { gatewayFleet, listening } from './gateway.support.ts'
import { databaseAt, openShop, startConsole } from './shop.support.ts'

test('the console has at most 60 kB, packed, and loads nothing else', () => {
  const sizes = ['console.js', 'sign-in.js', 'console.css', 'icon.svg'].map((name) => {
    return gzipSync(readFileSync(join(root, 'bin/gateway', name))).length
  })
  expect(sizes.reduce((sum, size) => sum + size, 0)).toBeLessThan(60_000)
})

interface Scene {
  readonly url: string
  /** Committed, and still prepared in flights. */
  readonly committed: Txid
  readonly fleet: Awaited<ReturnType<typeof gatewayFleet>>['fleet']
}

/** Two branches that stay prepared, and a session that waits for one of them. */
async function scene(): Promise<Scene> {
  const servers = testServers()
  const url = (await servers.startPostgres()).url()
  const { fleet, urls } = await gatewayFleet(3, {
    resources: [{ name: 'flights', kind: 'postgres', url }],
    resolver: { scanMs: 500, graceMs: 3_600_000 },
  })
  fleet.startAll()
  await fleet.leader()
  const connect = async (): Promise<pg.Client> => {
    const client = new pg.Client(url)
    client.on('error', () => {})
    await client.connect()
    return client
  }
  const client = await connect()
  await client.query(
    `create table "${MARKUP}" (id int primary key, n int); insert into "${MARKUP}" values (1, 0), (2, 0)`,
  )
  const [committed, unknown] = [newTxid(), newTxid()]
  for (const [index, txid] of [committed, unknown].entries()) {
    await client.query(`begin; update "${MARKUP}" set n = 1 where id = ${index + 1}`)
    await client.query(`prepare transaction '${makeGid(asCluster('test'), txid, 0 as BranchId)}'`)
  }
  const branches = [votedBranch(0, 'flights'), votedBranch(1, 'flights')]
  await fleet.port().commit({ clusterId: asCluster('test'), txid: committed, timeoutMs: 60_000, branches })
  const waiting = await connect()
  void waiting.query(`update "${MARKUP}" set n = 2 where id = 1`).catch(() => {})
  onTestFinished(async () => {
    await client.end()
    await waiting.end()
  })
  await listening(urls[0]!)
  return { url: urls[0]!, committed, fleet }
}

test.skipIf(chromiumPath === undefined)(
  'an operator reads what is wrong, which sessions it blocks, what happens next, and the command that ends it',
  async () => {
    const { url, committed, fleet } = await scene()
    const page = await openPage({ viewport: { width: 1280, height: 900 } })
    const faults = watchFaults(page, url)

    await page.goto(url)
    // The page learns of the branches by itself, without a reload.
    await page.getByText('flights: 2 branches in doubt, blocking 1 session.').waitFor()
    await page.getByText('p99, last minute').waitFor()
    await picture(page, 'overview-blocked')

    await page.getByRole('link', { name: 'Show the branches' }).click()
    const first = page.getByRole('article').first()
    expect(await first.textContent(), 'the one that blocks is on top').toContain(committed)
    const words = (await first.textContent()) ?? ''
    expect(words).toContain('The coordinators commit it as soon as possible')
    expect(words).toContain('Safe: commit it, as decided')
    expect(words).toContain(`concordat settle ${committed} --branch 0 --commit`)
    expect(words, 'names stay text').toContain(MARKUP)
    await picture(page, 'in-doubt')

    // By keyboard alone: to the command, and into the clipboard.
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
    await first.getByRole('button', { name: 'Copy' }).focus()
    await page.keyboard.press('Enter')
    await page.getByText('Copied').waitFor()
    expect(await page.evaluate('navigator.clipboard.readText()')).toContain('--branch 0 --commit')
    await page.keyboard.press('Escape')

    await first.getByRole('link', { name: committed }).click()
    await page.getByRole('heading', { name: 'Committed, and flights still keeps locks' }).waitFor()
    // On a busy machine another coordinator may lead by now, which has not seen the decision.
    if ((await fleet.leader()).term === 1) await page.getByText(/^decided to commit at/).waitFor()
    await picture(page, 'transaction')
    await page.getByRole('searchbox').fill(makeGid(asCluster('test'), committed, 0 as BranchId))
    await page.keyboard.press('Enter')
    await page.waitForURL(`${url}/transactions/${committed}`)

    // The 3 a.m. flow: the order, the reason, the words; and the branch is gone.
    const order = page.locator('details', { hasText: 'Safe: this follows the decision' })
    await order.locator('summary').click()
    await order.getByLabel('Reason').fill('seat 1 is needed now')
    await order.getByLabel('Type commit flights').fill('commit hotels')
    await page.getByRole('button', { name: 'Paused' }).waitFor()
    await picture(page, 'settle')
    await page.keyboard.press('Enter')
    expect(await order.locator('input:invalid').count(), 'the words are checked').toBe(1)
    await order.getByLabel('Type commit flights').fill('commit flights')
    await page.keyboard.press('Enter')
    await page.getByText('Branch 0 is committed, as decided.').waitFor()
    await page.getByText('“seat 1 is needed now”').waitFor()
    await picture(page, 'settled')
    await page.getByRole('link', { name: 'Overrides' }).click()
    await page.getByRole('heading', { name: 'branch 0 was committed, by the console' }).waitFor()
    await picture(page, 'by-hand')

    await page.getByRole('link', { name: 'Fleet', exact: true }).click()
    await page.getByText(/is the leader of term/).waitFor()
    await picture(page, 'fleet')

    expect(faults).toEqual([])

    await fleet.kill(...fleet.ids.filter((id) => id !== 1))
    await page.getByText('No leader: nothing can be decided').waitFor()
    await page
      .getByText(/last seen/)
      .first()
      .waitFor()
    await picture(page, 'two-dead-fleet')
    await page.goto(`${url}/by-hand`)
    await picture(page, 'two-dead-overrides')
    await page.goto(`${url}/in-doubt`)
    await picture(page, 'two-dead-in-doubt')
    await page.getByRole('article').getByRole('link').click()
    await page.getByText('Nothing, until the coordinators have a leader again').waitFor()
    await picture(page, 'two-dead-transaction')
    await page.goto(url)
    await page.getByText(/There is no leader.* Nodes 2 and 3 do not answer/).waitFor()
    await picture(page, 'two-dead')
    await fleet.kill(1)
    await page.getByText('This coordinator does not answer').waitFor()
    await picture(page, 'all-dead')
  },
)

test('a browser gets a refusal as a page, and a program as JSON', async () => {
  const { fleet, urls } = await gatewayFleet(1)
  fleet.startAll()
  await listening(urls[0]!)
  const open = (path: string) => fetch(`${urls[0]}/${path}`, { headers: { accept: 'text/html' } })
  for (const path of [`transactions?txid=${encodeURIComponent(MARKUP)}`, 'transactions/4711']) {
    const answer = await open(path)
    expect([answer.status, answer.headers.get('content-type')]).toEqual([400, 'text/html; charset=utf-8'])
    const html = await answer.text()
    expect(html).toContain('is neither a txid nor a gid')
    expect(html).not.toContain('<img src=x')
  }
  expect(await (await open('v1/transactions/4711')).json()).toMatchObject({ code: 'HTTP_BODY_INVALID' })
  const txid = newTxid()
  expect((await open(`transactions?txid=cdt_test_${txid}0`)).url, 'as XA RECOVER shows it').toContain(`/${txid}`)
})

test.skipIf(chromiumPath === undefined)('without a script the page says the same, when it arrives', async () => {
  const { fleet, urls } = await gatewayFleet(1)
  fleet.startAll()
  await listening(urls[0]!)
  const page = await openPage({ javaScriptEnabled: false })
  await until('the coordinator is seen', async () => {
    await page.goto(urls[0]!)
    return (await page.getByText('Node 1 is the leader.').count()) === 1
  })
  expect(await page.getByRole('main').ariaSnapshot()).toContain('Coordinators up 1 of 1')
})

test.skipIf(chromiumPath === undefined || !isLongRun)(
  'a browser signs in with a token as its password, or with a link from the command line that works once',
  async () => {
    const sha256 = createHash('sha256').update('for-the-wall').digest('hex')
    const { fleet, urls } = await gatewayFleet(1, {
      tls: { key: pemFile('node-key'), cert: pemFile('node'), ca: pemFile('authority') },
      access: { operator: 'anna', tokens: [{ name: 'wall', role: 'viewer', sha256 }] },
    })
    fleet.startAll()
    const [url = ''] = urls
    const flags = ['--tls-ca', pemFile('authority')]
    const ask = () => concordat(['console', url, ...flags, '--token', 'for-the-wall'])
    // Not with the browser: after a refused connection each of its tries interrupts the one before.
    await until('the gateway answers', async () => (await ask()).code === 0)
    const credentials = { ignoreHTTPSErrors: true, httpCredentials: { username: 'any', password: 'for-the-wall' } }
    const wall = await openPage(credentials)
    await wall.goto(url)
    await wall.getByText('wall · viewer').waitFor()
    const news = await wall.waitForResponse((answer) => answer.request().headers().accept === 'application/json')
    expect([200, 304], 'its script is let in, too').toContain(news.status())

    const refused = await concordat(['console', url, ...flags])
    expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining('may not do this') })
    const { stdout: link } = await ask()
    const page = await openPage({ ignoreHTTPSErrors: true })
    await page.goto(link.trim())
    await page.getByText('wall · viewer').waitFor()
    const decide = `fetch('v1/transactions/01a1ff9d-b5a2-7a6e-8dc3-a0e3d0eb4c45/outcome', { method: 'POST' }).then((a) => a.status)`
    expect(await page.evaluate(decide), 'a cookie decides nothing').toBe(401)

    const thief = await openPage({ ignoreHTTPSErrors: true })
    await thief.goto(link.trim())
    await thief.getByText('this link was used before').waitFor()
    await picture(thief, 'sign-in')
    // A new link in the same tab differs only behind the `#`.
    await thief.goto((await ask()).stdout.trim())
    await thief.getByText('wall · viewer').waitFor()
    await thief.context().clearCookies()
    await thief.getByText('Your sign-in has ended').waitFor()
  },
)

test.skipIf(chromiumPath === undefined || !isLongRun)(
  'an order against the decision, given in one browser, is allowed by another operator in theirs',
  async () => {
    const tokens = ['anna', 'ben'].map((name) => {
      return { name, role: 'operator' as const, sha256: createHash('sha256').update(`for-${name}`).digest('hex') }
    })
    const servers = testServers()
    const database = (await servers.startPostgres()).url()
    const { fleet, urls } = await gatewayFleet(1, {
      tls: { key: pemFile('node-key'), cert: pemFile('node'), ca: pemFile('authority') },
      access: { approvals: 'againstDecision', tokens },
      resources: [{ name: 'flights', kind: 'postgres', url: database }],
      resolver: { scanMs: 500, graceMs: 3_600_000 },
    })
    fleet.startAll()
    const [url = ''] = urls
    const flags = ['--tls-ca', pemFile('authority')]
    const link = async (name: string): Promise<string> => {
      const command = () => concordat(['console', url, ...flags, '--token', `for-${name}`])
      return (await until('the console lets operators in', async () => {
        const { code, stdout } = await command()
        return code === 0 && stdout.trim()
      })) as string
    }
    // The log owns only transactions that began after its creation.
    const status = () => fleet.operator('status', ...flags, '--token', 'for-anna')
    await until('the log has an id', async () => /\(log [0-9a-f]{16}\)/.test((await status()).stdout))
    const txid = newTxid()
    const client = new pg.Client(database)
    await client.connect()
    onTestFinished(() => client.end())
    const gid = makeGid(asCluster('test'), txid, 0 as BranchId)
    await client.query(
      `create table seats (who text); begin; insert into seats values ('Eve'); prepare transaction '${gid}'`,
    )
    const settle = () => fleet.operator('outcome', txid, '--settle', ...flags, '--token', 'for-anna')
    await until('it is aborted', async () => (await settle()).stdout.includes('aborted'))

    const anna = await openPage({ ignoreHTTPSErrors: true })
    await anna.goto(await link('anna'))
    await anna.getByText('anna · operator').waitFor()
    await anna.goto(`${url}/transactions/${txid}`)
    const forged = `fetch('../v1/transactions/${txid}/branches/0/settle', { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"action":"abort","reason":"x"}' }).then((a) => a.status)`
    expect(await anna.evaluate(forged), 'a cookie alone orders nothing').toBe(401)
    const order = anna.locator('details', { hasText: 'half done, for good' })
    await order.locator('summary').click()
    await order.getByLabel('Reason').fill('she has paid')
    await order.getByLabel('Type').fill('commit flights against the decision')
    await order.getByRole('button', { name: 'Commit this branch' }).click()
    await anna.getByText('This needs a second person').waitFor()
    await anna.goto(url)
    await anna.getByText('another operator must approve it').waitFor()

    const ben = await openPage({ ignoreHTTPSErrors: true })
    await ben.goto(await link('ben'))
    await ben.getByText('anna wants to commit branch 0 against the decision').waitFor()
    await picture(ben, 'approval')
    await ben.getByLabel('Type').fill('commit branch 0 against the decision')
    await ben.getByRole('button', { name: 'Approve' }).click()
    await ben.getByText('Branch 0 is committed, against the decision.').waitFor()
    expect((await client.query('select * from seats')).rowCount).toBe(1)
    const { stdout: book } = await fleet.operator('settle', '--json', ...flags, '--token', 'for-ben')
    expect(JSON.parse(book)[0].by).toMatch(/^anna \(.*, by the console of node-1, anna; approved by .*, ben\)$/)
  },
)

test('the charts keep the history of a leader that has died, and mark its successor', async () => {
  const { fleet } = await gatewayFleet(3)
  fleet.startAll()
  const { node, term } = await fleet.leader()
  const { ask } = await startConsole('--coordinators', fleet.addressOf(node))
  const branches = [votedBranch(0, 'flights'), votedBranch(1, 'hotels')]
  await fleet.port().commit({ clusterId: asCluster('test'), txid: newTxid(), timeoutMs: 60_000, branches })
  const peak = async (): Promise<number> => Math.max(...(await ask('')).charts.series.commits)
  await expect.poll(peak).toBeGreaterThan(0)
  await fleet.kill(node)
  await expect.poll(async () => (await ask('fleet')).elections[0].term).toBeGreaterThan(term)
  expect(await peak()).toBeGreaterThan(0)
  await expect
    .poll(async () => (await ask('fleet')).nodes)
    .toContainEqual(expect.objectContaining({ node, role: 'down' }))
})

test.skipIf(chromiumPath === undefined)(
  'a viewer follows an orphan, a new leader and a database that is down, and only an operator gets forms',
  async () => {
    const database = await testServers().startPostgres()
    const resources = [{ name: 'flights', kind: 'postgres', url: database.url() } as const]
    const { fleet } = await gatewayFleet(3, { resources, resolver: { scanMs: 500 } })
    fleet.startAll()
    const { node } = await fleet.leader()
    await until('the log has an id', async () => /\(log [0-9a-f]{16}\)/.test((await fleet.operator('status')).stdout))
    // It began before this log existed.
    const txid = issueTxid(Date.now() - 600_000, 7 as IssuerId, 0)
    await testPool({ connectionString: database.url() }).query(
      `begin; create table seats (n int); prepare transaction '${makeGid(asCluster('test'), txid, 0 as BranchId)}'`,
    )
    const flags = ['--coordinators', fleet.addresses.join(',')]
    const [operator, viewer] = await Promise.all([startConsole(...flags), startConsole(...flags, '--read-only')])
    const page = await openPage()
    const faults = watchFaults(page, 'http://127.0.0.1:')
    const see = async (name: string, url: string, words: string | RegExp): Promise<void> => {
      await page.goto(url)
      await page.getByText(words).first().waitFor()
      await picture(page, name)
    }
    await see('orphan-overview', viewer.link, '1 orphaned branch')
    await see('orphan-viewer', `${viewer.home}/transactions/${txid}`, 'flights: in doubt')
    expect(await page.locator('form.order').count()).toBe(0)
    await see('no-overrides', `${viewer.home}/by-hand`, 'No operator has ended a branch')
    await see('no-transactions', `${viewer.home}/transactions`, 'Recent')
    await page.goto(operator.link)
    await page.getByText('1 orphaned branch').waitFor()
    await see('orphan-operator', `${operator.home}/transactions/${txid}`, 'flights: in doubt')
    expect(await page.locator('form.order').count()).toBeGreaterThan(0)

    await fleet.kill(node)
    await see('new-leader', `${viewer.home}/fleet`, new RegExp(`^Node [^${node}] is the leader`))
    await database.kill()
    await see('fleet-database-down', `${viewer.home}/`, 'unreadable')
    expect(await page.getByRole('main').ariaSnapshot(), 'not 0').toMatch(/Branches in doubt \S+ not known/)
    await see('fleet-database-down-in-doubt', `${viewer.home}/in-doubt`, 'can’t be read')
    expect(faults).toEqual([])
  },
)

test('with a leader that records no history, as one of an older release, the pages say so and show the rest', async () => {
  const fleet = await Fleet.start({ size: 1 })
  const { ask } = await startConsole('--coordinators', fleet.addresses.join(','))
  const said = expect.stringContaining('records no history')
  expect(await ask('')).toMatchObject({ findings: [{ level: 'ok' }], limits: said })
  expect(await ask('transactions')).toMatchObject({ error: said })
  expect(await ask(`transactions/${newTxid()}`)).toMatchObject({ decision: 'unknown', sequence: said })
  expect(await ask('fleet')).toMatchObject({ nodes: [{ role: 'leader' }] })
})

test.skipIf(chromiumPath === undefined)(
  'a coordinator shows the sagas of http.databases, and asks an unknown operator for a name',
  async () => {
    const database = (await testServers().startPostgres()).url()
    const shop = await openShop(databaseAt(database, 'shop'))
    await shop.begin('order-1', 'stuck')
    const { fleet, urls } = await gatewayFleet(2, { resources: [{ name: 'shop', kind: 'postgres', url: database }] })
    fleet.rewrite(1, { http: { listen: new URL(urls[0]!).host, databases: ['shop'] } })
    fleet.startAll()
    await Promise.all(urls.map(listening))
    const page = await openPage()
    await page.goto(`${urls[1]}/sagas`)
    await page.getByText('No database is connected').waitFor()
    await picture(page, 'sagas-not-configured')
    await page.goto(`${urls[0]}/search?q=order-1`)
    await page.getByRole('link', { name: 'order-1' }).click()
    shop.fix()
    await page.getByLabel('Your name').first().fill('Ann')
    await page.getByLabel('Reason').first().fill('refunds work again')
    await page.getByRole('button', { name: 'Retry' }).click()
    await page.getByText('Ann (console, name not verified, from 127.0.0.1)').waitFor()
    await expect.poll(() => shop.stateOf('order-1')).toBe('compensated')
  },
)
