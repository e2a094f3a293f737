// The console of a fleet, in a real browser.
import { createHash } from 'node:crypto'
import type { Page } from 'playwright-core'
import { describe, expect, test } from 'vitest'
import { pemFile } from '../../lab/support/certificates/index.ts'
import { type BranchId, type IssuerId, issueTxid, makeGid, type Txid } from '../../src/base/index.ts'
import { asCluster, newTxid, votedBranch } from '../support/decisions.support.ts'
import { testPool, testServers } from '../support/fixtures.support.ts'
import type { Fleet } from '../support/fleet.support.ts'
import { concordat } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'
import { MARKUP, openPage, picture, SCREENS, see, textOf, visit, watchFaults } from './browser.support.ts'
import { gatewayFleet, listening } from './gateway.support.ts'
import { stageObstacles } from './obstacles.support.ts'
import { databaseAt, openShop, startConsole } from './shop.support.ts'

const clusterId = asCluster('test')
/** Branches stay prepared until an operator ends them. */
const NO_RECOVERY = { scanMs: 500, graceMs: 3_600_000 }

const gidOf = (txid: Txid): string => makeGid(clusterId, txid, 0 as BranchId)

/** The log owns only transactions that began after its creation. */
async function logIsCreated(fleet: Fleet, ...flags: readonly string[]): Promise<void> {
  const status = () => fleet.operator('status', ...flags)
  await until('the log has an id', async () => /\(log [0-9a-f]{16}\)/.test((await status()).stdout))
}

describe('in a browser', { tags: ['chromium'] }, () => {
  test('a coordinator shows charts, transactions without a txid, and the sagas of http.databases', async () => {
    const database = (await testServers().startPostgres()).url()
    const { fleet, urls } = await gatewayFleet(1, { resources: [{ name: 'shop', kind: 'postgres', url: database }] })
    const [url = ''] = urls
    fleet.rewrite(1, { http: { listen: new URL(url).host, databases: ['shop'] } })
    fleet.startAll()
    const [shop, page] = await Promise.all([
      openShop(databaseAt(database, 'shop')),
      openPage({ viewport: SCREENS.desktop }),
    ])
    await Promise.all([fleet.leader(), listening(url), shop.begin('order-1', 'stuck')])
    const [committed, port] = [newTxid(), fleet.port()]
    const voted = [votedBranch(0, 'flights'), votedBranch(1, 'hotels')]
    await port.commit({ clusterId, txid: committed, timeoutMs: 60_000, branches: voted })
    const branches = [voted[0]!, { ...votedBranch(1, 'payments'), kind: 'service', vote: undefined } as const]
    await port.commit({ clusterId, txid: newTxid(), timeoutMs: 300, branches })
    const faults = watchFaults(page, url)

    await visit(page, 'transactions-aborted', `${url}/transactions?show=aborted`, /payments 1/)
    await page.getByRole('table', { name: 'By reason and participant' }).getByRole('link').click()
    await page.waitForURL(/participant=payments/)
    await page.getByRole('table', { name: 'Aborted transactions' }).getByRole('link').click()
    await see(page, 'transaction-aborted', 'decided to abort at')
    await page.getByRole('searchbox').fill(`cdt_test_${committed}_1`)
    await page.keyboard.press('Enter')
    await see(page, 'transaction-found', 'decided to commit at')
    await page.getByRole('link', { name: 'Overview' }).click()
    await page
      .getByRole('img', { name: /Commits at most (?!0,)/ })
      .locator('canvas')
      .waitFor()
    await see(page, 'overview-one-node', 'p99, last minute')
    await page.getByRole('link', { name: 'Manual', exact: true }).click()
    await see(page, 'manual', 'The console is a web page')

    // Without access rules, the operator is asked for a name.
    await page.goto(`${url}/search?q=order-1`)
    await page.getByRole('link', { name: 'order-1' }).click()
    await page.waitForLoadState()
    shop.fix()
    await page.getByLabel('Your name').first().fill('Ann')
    await page.getByLabel('Reason').first().fill('refunds work again')
    await page.getByRole('button', { name: 'Retry' }).click()
    await see(page, 'saga-retried', 'Ann (console, name not verified, from 127.0.0.1)')
    await expect.poll(() => shop.stateOf('order-1')).toBe('compensated')
    expect(faults).toEqual([])

    const plain = await openPage({ javaScriptEnabled: false })
    await until('a page without a script says the same', async () => {
      await plain.goto(url)
      return (await textOf(plain)).includes('Coordinators up 1 of 1')
    })
  })

  test('an operator ends a branch that blocks a session, and a viewer watches the fleet fail', async () => {
    const database = await testServers().startPostgres()
    const resources = [{ name: 'flights', kind: 'postgres', url: database.url() } as const]
    const { fleet, urls } = await gatewayFleet(3, { resources, resolver: NO_RECOVERY })
    const [url = ''] = urls
    fleet.startAll()
    await logIsCreated(fleet)
    const pool = testPool({ connectionString: database.url() })
    await pool.query(
      `create table "${MARKUP}" (id int primary key, n int); insert into "${MARKUP}" values (1, 0), (2, 0), (3, 0)`,
    )
    // The orphan began before this log existed.
    const [committed, unknown, orphan] = [newTxid(), newTxid(), issueTxid(Date.now() - 600_000, 7 as IssuerId, 0)]
    for (const [at, txid] of [committed, unknown, orphan].entries())
      await pool.query(`begin; update "${MARKUP}" set n = 1 where id = ${at + 1}; prepare transaction '${gidOf(txid)}'`)
    const port = fleet.port()
    await port.commit({ clusterId, txid: committed, timeoutMs: 60_000, branches: [votedBranch(0, 'flights')] })
    void pool.query(`update "${MARKUP}" set n = 2 where id = 1`).catch(() => {})
    const [viewer, page] = await Promise.all([
      startConsole('--coordinators', fleet.addresses.join(','), '--read-only'),
      openPage(),
      ...urls.map(listening),
    ])
    const faults = watchFaults(page, 'http://127.0.0.1:')

    await visit(page, 'sagas-not-configured', `${url}/sagas`, /No database is connected.*http\.databases/)
    await visit(page, 'orphan-operator', `${url}/transactions/${orphan}`, 'Commit flights without the decision')
    await visit(page, 'viewer-fleet-overview', viewer.link, '· viewer')
    await visit(page, 'no-overrides', `${viewer.home}/by-hand`, 'No operator has ended a branch')
    await visit(page, 'no-transactions', `${viewer.home}/transactions?show=aborted`, 'No aborted transactions')
    await visit(page, 'orphan-viewer', `${viewer.home}/transactions/${orphan}`, 'flights: in doubt')
    expect(await page.content()).not.toContain('method="post"')
    await visit(page, 'overview-blocked', url, /1 orphaned branch.*flights: 3 branches in doubt, blocking 1 session\./)
    await endsTheBlockingBranch(page, committed)
    await visit(page, 'by-hand', `${url}/by-hand`, /Branch 0 in flights was committed .*By the console/)
    expect(faults).toEqual([])

    await visit(page, 'fleet', `${viewer.home}/fleet`, 'is the leader of term')
    const { node } = await fleet.leader()
    await fleet.kill(node)
    await see(page, 'new-leader', new RegExp(`Node [^${node}] is the leader.*last seen`))
    const [second = 0, last = 0] = fleet.running
    await fleet.kill(second)
    await see(page, 'two-dead-fleet', 'No leader: nothing can be decided')
    const survivor = urls[last - 1]!
    await visit(page, 'two-dead-overrides', `${survivor}/by-hand`, 'no leader answers')
    await visit(page, 'two-dead-in-doubt', `${survivor}/in-doubt`, `this is what node ${last} sees`)
    await visit(
      page,
      'two-dead-transaction',
      `${survivor}/transactions/${unknown}`,
      'Nothing, until the coordinators have a leader again',
    )
    await database.kill()
    await visit(page, 'database-down-in-doubt', `${survivor}/in-doubt`, 'can’t be read')
    await visit(page, 'two-dead', survivor, /There is no leader.* Nodes \d and \d do not answer.*unreadable/)
    expect(await textOf(page), 'not 0').toMatch(/Branches in doubt \S+ not known/)
    await fleet.kill(last)
    await see(page, 'all-dead', 'This coordinator does not answer')
    expect(faults.filter((each) => !each.includes('net::ERR_'))).toEqual([])
  })

  test('browsers sign in with a password or a link that works once, and a second operator approves an override', async () => {
    const tokens = Object.entries({ wall: 'viewer', anna: 'operator', ben: 'operator' } as const).map(
      ([name, role]) => {
        return { name, role, sha256: createHash('sha256').update(`for-${name}`).digest('hex') }
      },
    )
    const database = (await testServers().startPostgres()).url()
    const { fleet, urls } = await gatewayFleet(1, {
      tls: { key: pemFile('node-key'), cert: pemFile('node'), ca: pemFile('authority') },
      access: { coordinator: 'node-1', approvals: 'againstDecision', tokens },
      resources: [{ name: 'flights', kind: 'postgres', url: database }],
      resolver: NO_RECOVERY,
    })
    fleet.startAll()
    const [url = ''] = urls
    const trust = ['--tls-ca', pemFile('authority')]
    const as = (name: string) => [...trust, '--token', `for-${name}`]
    const linkOf = (name: string) =>
      until('the gateway answers', async () => {
        const { code, stdout } = await concordat(['console', url, ...as(name)])
        return code === 0 && stdout.trim()
      }) as Promise<string>
    const [anna, ben] = [await openPage({ ignoreHTTPSErrors: true }), await openPage({ ignoreHTTPSErrors: true })]
    await logIsCreated(fleet, ...as('anna'))
    const [txid, pool] = [newTxid(), testPool({ connectionString: database })]
    await pool.query(
      `create table seats (who text); begin; insert into seats values ('Eve'); prepare transaction '${gidOf(txid)}'`,
    )
    const abort = () => fleet.operator('outcome', txid, '--settle', ...as('anna'))
    await until('it is aborted', async () => (await abort()).stdout.includes('aborted'))

    const link = await linkOf('anna')
    await visit(anna, 'signed-in', link, 'anna · operator')
    expect(await concordat(['console', url, ...trust])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('may not do this'),
    })
    await visit(ben, 'used-link', link, /this link was used before/i)
    await anna.goto(`${url}/transactions/${txid}`)
    for (const path of ['outcome', 'branches/0/settle']) {
      const forged = `fetch('../v1/transactions/${txid}/${path}', { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"action":"abort","reason":"x"}' }).then((a) => a.status)`
      expect(await anna.evaluate(forged), 'a cookie alone changes nothing').toBe(401)
    }
    const order = anna.locator('details', { hasText: 'half done, for good' })
    await order.locator('summary').click()
    await order.getByLabel('Reason').fill('she has paid')
    await order.getByLabel('Type').fill('commit flights against the decision')
    await order.getByRole('button', { name: 'Commit this branch' }).click()
    await see(anna, 'approval-requested', /this needs a second person/i)
    await visit(anna, 'approval-own', url, 'another operator must approve it')
    await anna.context().clearCookies()

    // A new link in the same tab differs only behind the `#`.
    await visit(ben, 'approval', await linkOf('ben'), 'anna wants to commit branch 0 against the decision')
    await ben.getByLabel('Type').fill('commit branch 0 against the decision')
    await ben.getByRole('button', { name: 'Approve' }).click()
    await see(ben, 'approved', 'Branch 0 is committed, against the decision.')
    expect((await pool.query('select * from seats')).rowCount).toBe(1)
    const { stdout: book } = await fleet.operator('settle', '--json', ...as('ben'))
    expect(JSON.parse(book)[0].by).toMatch(/^anna \(.*, by the console of node-1, anna; approved by .*, ben\)$/)
    await see(anna, 'sign-in-ended', 'Your sign-in has ended')

    const wall = await openPage({
      ignoreHTTPSErrors: true,
      httpCredentials: { username: 'any', password: 'for-wall' },
    })
    const news = wall.waitForResponse((answer) => answer.request().headers().accept === 'application/json')
    const warning = /may have left inconsistent data\..*Branch 0 .*was committed against the decision/
    await visit(wall, 'heuristic-viewer', `${url}/in-doubt`, warning)
    expect(await textOf(wall)).toMatch(/^(?!.*Acknowledge).*wall · viewer/)
    await visit(ben, 'heuristic', `${url}/transactions/${txid}`, warning)
    await ben.locator('summary', { hasText: 'Acknowledge' }).click()
    await ben.getByLabel('Reason').fill('she keeps the seat')
    await ben.keyboard.press('Enter')
    await see(ben, 'acknowledged', /^(?!.*inconsistent).*Acknowledged that branch 0/)
    expect([200, 304], 'the script of a page with a password is let in, too').toContain((await news).status())
  })

  test('each real reason why a decided branch stays is shown with its remedy', { tags: ['mariadb'] }, async () => {
    const [{ url, databases, services }, page] = await Promise.all([stageObstacles(), openPage()])
    await visit(page, 'obstacles-databases', `${url}/transactions/${databases}`, 'Committed, and')
    await visit(page, 'obstacles-services', `${url}/transactions/${services}`, 'Committed, and')
    await visit(page, 'obstacles-fleet', `${url}/fleet`, 'boats')
    await visit(page, 'obstacles-overview', url, 'boats')
    await page.goto(`${url}/in-doubt`)
    for (const [name, words] of Object.entries({
      flights: /the user may not do this.*GRANT/,
      hotels: /still connected.*KILL CONNECTION/,
      cars: /not available.*Bring it back/,
      savings: /does not acknowledge.*the leader has logged/,
      payments: /no instance is connected.*Start it/,
      boats: /Add it to resources/,
    })) {
      const notice = page.locator('.notice', { hasText: `${name} can’t` })
      await expect.poll(() => notice.textContent(), { message: name }).toMatch(words)
    }
    await picture(page, 'obstacles-in-doubt')
  })
})

/** Begins on the overview. */
async function endsTheBlockingBranch(page: Page, txid: Txid): Promise<void> {
  await page.getByRole('link', { name: 'Show the branches' }).first().click()
  await see(page, 'in-doubt', 'The coordinators commit it as soon as possible')
  const first = page.getByRole('article').first()
  const words = await first.textContent()
  expect(words, 'the one that blocks is on top').toContain(`concordat settle ${txid} --branch 0 --commit`)
  expect(words).toContain('Safe: commit it, as decided')
  expect(words, 'names stay text').toContain(MARKUP)

  // By keyboard alone: to the command, and into the clipboard.
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
  await first.getByRole('button', { name: 'Copy' }).press('Enter')
  await page.getByText('Copied').waitFor()
  expect(await page.evaluate('navigator.clipboard.readText()')).toContain('--branch 0 --commit')
  await page.keyboard.press('Escape')

  await first.getByRole('link', { name: txid }).click()
  await see(page, 'transaction', 'Committed, and flights still keeps locks')
  const order = page.locator('details', { hasText: 'Safe: this follows the decision' })
  await order.locator('summary').click()
  await order.getByLabel('Reason').fill('seat 1 is needed now')
  await order.getByLabel('Type commit flights').fill('commit hotels')
  await page.keyboard.press('Enter')
  expect(await order.locator('input:invalid').count(), 'the words are checked').toBe(1)
  await see(page, 'settle', 'Paused')
  await order.getByLabel('Type commit flights').fill('commit flights')
  await page.keyboard.press('Enter')
  await see(page, 'settled', /“seat 1 is needed now”.*Branch 0 is committed, as decided\./)
}
