// The console in a real browser. These are the tests of `npm test`; console*.test.ts have those of the long run.
import { expect, test } from 'vitest'
import { asCluster, newTxid, votedBranch } from '../support/decisions.support.ts'
import { testServers } from '../support/fixtures.support.ts'
import { chromiumPath, MARKUP, openPage, picture, SCREENS, watchFaults } from './browser.support.ts'
import { gatewayFleet, listening } from './gateway.support.ts'
import { databaseAt, openShop, SECRET, startConsole } from './shop.support.ts'

/** Routers of other consoles have tripped over each of these characters. */
const ODD_ID = `../a/b?c=1&d#e %2F+'${MARKUP}`

test.skipIf(chromiumPath === undefined)(
  'without a fleet, an operator finds a stuck saga and retries it by keyboard on a small screen, and a viewer sees it without payloads',
  async () => {
    const url = (await testServers().startPostgres()).url()
    const shop = await openShop(databaseAt(url, 'shop'))
    await shop.events.start()
    await shop.events.sendAll(['invoices', 'mails'].map((topic) => ({ topic, key: SECRET, value: { card: SECRET } })))
    const [operator, viewer] = await Promise.all([
      startConsole(`shop=${url}`, '--by', 'anna'),
      startConsole(`shop=${url}`, '--read-only'),
      shop.begin(ODD_ID, 'stuck'),
      shop.begin('order-2', 'done'),
    ])
    const page = await openPage({ viewport: SCREENS.phone, colorScheme: 'dark' })
    const faults = watchFaults(page, operator.origin)

    await page.goto(operator.origin)
    await page.getByRole('heading', { name: 'Sign in' }).waitFor()
    await picture(page, 'signed-out')
    await page.goto(operator.link)
    await page.getByText('1 saga is stuck.').waitFor()
    await page.getByText('Cause: the topic invoices does not exist').waitFor()
    await picture(page, 'overview-stuck')
    await page.getByRole('link', { name: 'Show the saga' }).press('Enter')
    const stuck = page.getByRole('table', { name: 'Stuck sagas' })
    expect(await stuck.textContent()).toContain('the payment service rejects refunds')
    await picture(page, 'sagas')
    await stuck.getByRole('link', { name: ODD_ID }).press('Enter')
    await page.getByText('Compensate charge-card stuck').waitFor()
    await page.getByText(`receipt for ${SECRET}`).waitFor()
    await picture(page, 'saga-stuck')

    const path = page.url().slice(operator.home.length + 1)
    for (const each of ['', 'sagas', path, 'messages'])
      expect(JSON.stringify(await viewer.ask(each))).not.toContain(SECRET)
    expect(await viewer.ask(path)).toMatchObject({ saga: { state: 'stuck', input: 'hidden' } })
    const target = { journal: 'shop/concordat_saga', name: 'order', id: ODD_ID, reason: 'a try' }
    expect(await viewer.ask('saga/retry', target)).toMatchObject({ status: 403 })

    const skip = page.locator('details', { hasText: 'Skip charge-card' })
    await skip.locator('summary').press('Enter')
    await skip.getByLabel('Type skip charge-card').fill('yes')
    expect(await skip.locator('[name=words]:invalid').count(), 'a phrase with a hyphen is checked too').toBe(1)

    shop.fix()
    await page.getByLabel('Reason').first().fill('refunds work again')
    await page.keyboard.press('Enter')
    await page.getByRole('heading', { name: /compensated$/ }).waitFor()
    expect(await page.getByRole('main').textContent()).toMatch(/anna \(console\) retried it.*“refunds work again”/)
    expect(shop.refunded).toEqual([`receipt for ${SECRET}`])
    await picture(page, 'saga-compensated')

    await page.getByRole('link', { name: 'Messages', exact: true }).click()
    await page.getByText('A message to invoices can’t be published, and blocks 1 later message with its key.').waitFor()
    await page.getByText(`process ${process.pid} on`).waitFor()
    await picture(page, 'messages-failing')

    const cookies = await page.context().cookies()
    await page.getByRole('button', { name: 'Sign out' }).click()
    await page.getByRole('heading', { name: 'Sign in' }).waitFor()
    await page.context().addCookies(cookies)
    expect((await page.goto(`${operator.home}/`))?.status(), 'the server has ended the session').toBe(401)
    expect(faults).toEqual([])
  },
)

test.skipIf(chromiumPath === undefined)(
  'a coordinator shows charts, its fleet, and transactions without a txid',
  async () => {
    const { fleet, urls } = await gatewayFleet(1)
    const [url = ''] = urls
    fleet.startAll()
    await Promise.all([fleet.leader(), listening(url)])
    const [clusterId, committed, port] = [asCluster('test'), newTxid(), fleet.port()]
    await port.commit({
      clusterId,
      txid: committed,
      timeoutMs: 60_000,
      branches: [votedBranch(0, 'flights'), votedBranch(1, 'hotels')],
    })
    const branches = [
      votedBranch(0, 'flights'),
      { ...votedBranch(1, 'payments'), kind: 'service', vote: undefined } as const,
    ]
    await port.commit({ clusterId, txid: newTxid(), timeoutMs: 300, branches })
    const page = await openPage({ reducedMotion: 'reduce' })
    const faults = watchFaults(page, url)

    await page.goto(url)
    await page
      .getByRole('img', { name: /Commits at most (?!0,)/ })
      .locator('canvas')
      .waitFor()
    await picture(page, 'overview-one-node')
    await page.getByRole('link', { name: 'Transactions', exact: true }).click()
    await page.getByRole('link', { name: 'Aborted', exact: true }).click()
    await page
      .getByRole('table', { name: 'By reason and participant' })
      .getByRole('row', { name: /payments 1/ })
      .getByRole('link')
      .click()
    await page.waitForURL(/participant=payments/)
    await picture(page, 'transactions-aborted')
    await page.getByRole('table', { name: 'Aborted transactions' }).getByRole('link').click()
    await page.getByText(/^decided to abort at/).waitFor()
    await picture(page, 'transaction-aborted')
    await page.getByRole('searchbox').fill(`cdt_test_${committed}_1`)
    await page.keyboard.press('Enter')
    await page.getByText(/^decided to commit at/).waitFor()
    await page.getByRole('link', { name: 'Fleet', exact: true }).click()
    await page.getByText(/^Node 1 is the leader of term/).waitFor()
    await page.getByRole('link', { name: /^Manual: / }).click()
    await page.locator('.manual h1').waitFor()
    await picture(page, 'manual')
    expect(faults).toEqual([])
  },
)
