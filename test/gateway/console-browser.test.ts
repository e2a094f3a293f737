// @module-tag slow
// `concordat console` without a fleet, in a real browser. Its parts share the servers, the consoles and the page.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Page } from 'playwright-core'
import { expect, onTestFinished, test } from 'vitest'
import { type BranchId, makeGid } from '../../src/base/index.ts'
import { DECIDING_CLUSTER } from '../../src/client/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { newTxid } from '../support/decisions.support.ts'
import { testPool, testServers } from '../support/fixtures.support.ts'
import { concordat } from '../support/program.support.ts'
import { MARKUP, openPage, picture, see, textOf, visit, watchFaults } from './browser.support.ts'
import {
  commitInBoth,
  databaseAt,
  JOURNAL,
  openShop,
  SECRET,
  sagaPath,
  startConsole,
  type TestConsole,
} from './shop.support.ts'

/** Routers of other consoles have tripped over each of these characters. */
const ODD_ID = `../a/b?c=1&d#e %2F+'${MARKUP}`

type Shop = Awaited<ReturnType<typeof openShop>>

test('without a fleet, an operator follows a shop from its first table to an outage, and a viewer sees no payloads', {
  tags: ['chromium'],
}, async () => {
  const servers = testServers()
  const [first, second] = await Promise.all([servers.startPostgres(), servers.startPostgres()])
  const urls = [`shop=${first.url()}`, `stock=${second.url()}`]
  const [operator, viewer, page] = await Promise.all([
    startConsole(...urls, '--by', 'anna'),
    startConsole(...urls, '--read-only', '--by', 'ben'),
    openPage({ colorScheme: 'dark' }),
  ])
  const faults = watchFaults(page, 'http://127.0.0.1:')
  const tour = async (state: string, expected: Readonly<Record<string, string>>): Promise<void> => {
    for (const [path, words] of Object.entries(expected)) {
      const name = path.replace(/\?journal.*id=|\?show=/, '-').replace(/s\/.*/, '') || 'overview'
      await visit(page, `${state}-${name}`, `${operator.home}/${path}`, words)
    }
  }

  await visit(page, 'signed-out', operator.origin, 'Sign in')
  await visit(page, 'empty-overview', operator.link, 'No Concordat tables')
  await tour('empty', {
    transactions: 'No decision table',
    sagas: 'No saga journal found',
    messages: 'No outbox found',
  })

  const [own, other] = [databaseAt(first.url(), 'shop'), databaseAt(second.url(), 'stock')]
  const shop = await openShop(own, [other])
  await shop.events.start()
  await Promise.all([shop.begin('order-1', 'done'), shop.begin('order-2', 'waiting')])
  const txid = await commitInBoth(shop.concordat, own, other)
  await keepsItsSessionFromOtherServers(page, operator)
  await see(page, 'healthy-overview', 'All is well')
  await tour('healthy', {
    transactions: txid,
    'transactions?show=slow': 'Not recorded without a fleet',
    [`transactions/${txid}`]: 'It wrote to shop and stock',
    'in-doubt': 'Nothing is in doubt',
    messages: 'up to date',
    [sagaPath('gone')]: 'There is no such saga',
    [sagaPath('order-2')]: 'times out in',
  })
  await outside(() =>
    shop.events.sendAll(['invoices', 'mails'].map((topic) => ({ topic, key: SECRET, value: { card: SECRET } }))),
  )
  await shop.begin(ODD_ID, 'stuck')
  await tellsAnEvent(page)
  await showsAViewerNoPayloads(page, viewer)
  const gid = makeGid(DECIDING_CLUSTER, newTxid(), 1 as BranchId)
  await testPool({ connectionString: second.url() }).query(
    `begin; insert into items values (2); prepare transaction '${gid}'`,
  )
  await retriesByKeyboard(page, operator, shop)
  await tour('failing', {
    messages: `process ${process.pid} on`,
    'in-doubt': 'branches are ended only from a terminal',
  })

  await showsWhatNeedsAPerson(page, operator, first.url())

  await first.kill()
  const down = 'shop can’t be read'
  await tour('down', { 'in-doubt': down, sagas: down, messages: down, transactions: down, '': down })
  expect((await textOf(page)).match(/ECONNREFUSED/g), 'each error once').toHaveLength(1)
  await first.restart()
  await see(page, 'recovered', 'Open sagas')
  expect(await operator.process.kill('SIGINT')).toBe(0)
  await see(page, 'console-stopped', 'The page below is out of date')
  await signsOut(page, viewer)
  expect(faults.filter((each) => !each.includes('ERR_CONNECTION_REFUSED'))).toEqual([])
})

/** Ends on the overview. */
async function showsWhatNeedsAPerson(page: Page, { home }: TestConsole, url: string): Promise<void> {
  const admin = testPool({ connectionString: url })
  // What a version that was rolled back leaves behind.
  await admin.query(`insert into concordat_saga_event values ('order', 'order-9', '##version', 'note', 2, '');
    insert into concordat_saga select 'order', 'order-9', 'running', '{}', null, null, 2, null, ms, ms
    from (select (extract(epoch from now()) * 1000)::bigint - 600000 as ms) began`)
  const cause = 'version 2 of the code, but the running processes have no version'
  await visit(page, 'stranded-overview', `${home}/`, `1 saga "order" waits for ${cause}`)
  await visit(page, 'stranded-saga', `${home}/${sagaPath('order-9')}`, `It waits for ${cause}`)
  const shown = await concordat(['saga', 'show', 'order', 'order-9', '--database', url])
  expect(shown.stdout).toContain(`waits for ${cause}`)
  const diagnosis = await concordat(['doctor', '--decide-in', `shop=${url}`, '--timeout', '120000', '--json'])
  expect(JSON.parse(diagnosis.stdout).findings).toContainEqual(expect.objectContaining({ what: 'sagasStranded' }))
  await admin.query("delete from concordat_saga where id = 'order-9'")

  await admin.query(`create user reader; grant select on all tables in schema public to reader;
    alter table concordat_saga enable row level security; alter table concordat_outbox enable row level security`)
  const reader = await startConsole(`shop=${Object.assign(new URL(url), { username: 'reader' }).href}`)
  for (const path of ['', 'sagas', 'messages', sagaPath('order-1')])
    await expect.poll(async () => JSON.stringify(await reader.ask(path))).toContain('row-level security may hide')
  await reader.process.kill('SIGINT')
  await page.goto(`${home}/`)
}

/** Ends on the overview. */
async function keepsItsSessionFromOtherServers(page: Page, { origin, home }: TestConsole): Promise<void> {
  const other = createServer(({ headers }, response) => response.end(`cookie: ${headers.cookie ?? 'none'}`))
  await once(other.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void other.close())
  const answer = await page.goto(`http://127.0.0.1:${(other.address() as AddressInfo).port}/`)
  expect(await answer?.text()).toBe('cookie: none')

  const signOut = await fetch(`${origin}/v1/sign-out`, { method: 'POST' })
  expect(signOut.headers.get('set-cookie'), 'the path is a secret').not.toContain(new URL(home).pathname)
  await visit(page, 'wrong-link', `${home}/sign-in#mistyped`, 'or is incomplete')
  expect((await page.goto(`${home}/nothing/here`))?.status()).toBe(404)
  await picture(page, 'not-found')
  await page.getByRole('link', { name: 'Back to the console' }).click()
}

/** Begins on the page of a saga that waits. */
async function tellsAnEvent(page: Page): Promise<void> {
  await page.getByText('Tell it an event').click()
  await page.getByLabel('Data, as JSON').fill('{"by": "anna"}')
  await page.getByLabel('Reason').first().fill('approved by phone')
  // What an operator has typed survives the updates.
  await page.locator('h1').click()
  await page.waitForResponse((answer) => answer.request().headers().accept === 'application/json')
  await picture(page, 'saga-tell')
  await page.getByRole('button', { name: 'Send the event' }).click()
  await see(page, 'saga-told', 'Event approved received {"by":"anna"}')
}

async function showsAViewerNoPayloads(page: Page, { link, home, ask }: TestConsole): Promise<void> {
  await visit(page, 'viewer-overview', link, 'ben · viewer')
  for (const [name, path, words] of [
    ['viewer-saga', sagaPath(ODD_ID), 'Only an operator can retry it'],
    [
      'viewer-messages',
      'messages',
      'A message to invoices can’t be published, and blocks 1 later message with its key.',
    ],
  ] as const) {
    await visit(page, name, `${home}/${path}`, words)
    expect(await page.content()).not.toMatch(new RegExp(`${SECRET}|method="post"`))
  }
  for (const path of ['', 'sagas', sagaPath(ODD_ID), 'messages'])
    expect(JSON.stringify(await ask(path))).not.toContain(SECRET)
  expect(await ask(sagaPath(ODD_ID))).toMatchObject({ saga: { state: 'stuck', input: 'hidden' } })
  expect(await ask('saga/retry', { ...JOURNAL, id: ODD_ID, reason: 'a try' })).toMatchObject({ status: 403 })
}

async function retriesByKeyboard(page: Page, { home }: TestConsole, shop: Shop): Promise<void> {
  await visit(page, 'overview-stuck', `${home}/`, /1 saga is stuck\..*Cause: the topic invoices does not exist/)
  await page.getByRole('link', { name: 'Show the saga' }).press('Enter')
  const stuck = page.getByRole('table', { name: 'Stuck sagas' })
  expect(await stuck.textContent()).toContain('the payment service rejects refunds')
  await see(page, 'sagas', 'order-1')
  await stuck.getByRole('link', { name: ODD_ID }).press('Enter')
  await see(page, 'saga-stuck', new RegExp(`receipt for ${SECRET}.*Compensate charge-card stuck`))

  const skip = page.locator('details', { hasText: 'Skip charge-card' })
  await skip.locator('summary').press('Enter')
  await skip.getByLabel('Type skip charge-card').fill('yes')
  expect(await skip.locator('[name=words]:invalid').count(), 'a phrase with a hyphen is checked too').toBe(1)

  shop.fix()
  await page.getByLabel('Reason').first().fill('refunds work again')
  await page.keyboard.press('Enter')
  await see(page, 'saga-compensated', /Compensated after .*anna \(console\) retried it.*“refunds work again”/)
  expect(shop.refunded).toEqual([`receipt for ${SECRET}`])
}

async function signsOut(page: Page, { home }: TestConsole): Promise<void> {
  await page.goto(`${home}/`)
  const cookies = await page.context().cookies()
  await page.getByRole('button', { name: 'Sign out' }).click()
  await see(page, 'sign-in', 'To sign in')
  await page.context().addCookies(cookies)
  expect((await page.goto(`${home}/`))?.status(), 'the server has ended the session').toBe(401)
}
