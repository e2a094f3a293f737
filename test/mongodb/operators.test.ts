// @module-tag slow
// @module-tag mongodb
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { type IssuerId, issueTxid, type Txid } from '../../src/base/index.ts'
import { Decisions } from '../../src/client/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { openPage, visit, watchFaults } from '../gateway/browser.support.ts'
import { startConsole } from '../gateway/shop.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { concordat, LONG_TIMEOUT, root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { type Shop, Shops } from './shop.support.ts'

const shops = new Shops()
afterAll(() => shops.close())

/** Two transactions of a dead application, of which the first has committed. No replica runs. */
async function abandoned(): Promise<{ shop: Shop; flags: string[]; committed: Txid; undecided: Txid }> {
  const shop = await shops.open()
  await shop.concordat.close()
  const issuer = 1 as IssuerId
  const [committed, undecided] = [0, 1].map((at) => issueTxid(Date.now() - 20_000, issuer, at)) as [Txid, Txid]
  const store = shop.orders.decisionStore!({ table: 'concordat_decision', create: true })
  await new Decisions(store, false).claim({ issuer, fromMs: 0, beforeMs: Date.now() }, ['orders', 'hotels'], () => true)
  const rows = shop.client.db().collection<{ _id: string }>('concordat_decision')
  await rows.insertOne({ _id: committed, committed: true, others: ['hotels'], asked: 0 } as { _id: string })
  for (const [id, txid] of [committed, undecided].entries())
    await shop.hotels.query(`BEGIN; INSERT INTO bookings VALUES (${id}); PREPARE TRANSACTION 'cdt_decide-in_${txid}_1'`)
  const flags = ['--decide-in', `orders=${shop.ordersUrl}`, '--resources', `hotels=${shop.hotelsUrl}`]
  return { shop, flags, committed, undecided }
}

test('doctor, in-doubt, outcome and settle work with MongoDB deciding', async () => {
  const { shop, flags, committed, undecided } = await abandoned()
  const json = async (...args: string[]) => {
    const { code, stdout } = await concordat([...args, ...flags, ...LONG_TIMEOUT, '--json'])
    return { code, ...JSON.parse(stdout) }
  }
  const doctor = await json('doctor')
  expect(doctor).toMatchObject({ code: 0, counts: { error: 0 } })
  expect(JSON.stringify(doctor)).toMatch(/primary of the replica set.*may read and write them/)
  expect(await json('doctor', '--table', 'another')).toMatchObject({ code: 1, counts: { error: 1 } })
  const { branches, resources } = await json('in-doubt')
  expect(branches).toMatchObject([{ verdict: 'committed' }, { verdict: 'undecided' }])
  expect(resources).toMatchObject([{ name: 'hotels' }, { name: 'orders', kind: 'mongodb' }])
  expect(await json('outcome', committed)).toMatchObject({ code: 0, kind: 'committed' })
  expect(await json('outcome', undecided)).toMatchObject({ code: 1, kind: 'unknown' })
  // None of these has written.
  expect(await shop.client.db().collection('concordat_decision').find().toArray()).toMatchObject([{ asked: 0 }])

  expect(await json('settle', '--trust-history', '--reason', 'a test', '--yes')).toMatchObject({ code: 0 })
  for (const txid of [committed, undecided]) expect(await json('settle', txid, '--yes')).toMatchObject({ code: 0 })
  expect(await shop.state()).toMatchObject({ hotels: [0], prepared: 0 })
  expect(await json('outcome', undecided)).toMatchObject({ code: 0, kind: 'aborted' })
})

test('the console shows the decisions of a MongoDB', { tags: ['chromium'] }, async () => {
  const { shop, committed, undecided } = await abandoned()
  const urls = [`hotels=${shop.hotelsUrl}`, `orders=${shop.ordersUrl}`]
  const [{ link, home, ask }, page] = await Promise.all([startConsole(...urls), openPage()])
  const faults = watchFaults(page, 'http://127.0.0.1:')
  await visit(page, 'mongodb-overview', link, 'hotels: 2 branches in doubt')
  await visit(page, 'mongodb-in-doubt', `${home}/in-doubt`, 'It will be committed')
  await visit(page, 'mongodb-transaction', `${home}/transactions/${committed}`, 'It wrote to orders and hotels')
  await expect.poll(() => ask('transactions')).toMatchObject({ rows: [{ txid: committed, outcome: 'committed' }] })
  await expect.poll(async () => Math.max(...(await ask('')).charts.series.commits)).toBeGreaterThan(0)
  await new Decisions(shop.orders.decisionStore!({ table: 'concordat_decision', create: false }), false).inquire(
    undecided,
  )
  await expect.poll(() => ask('transactions?show=aborted')).toMatchObject({ rows: [{ txid: undecided }] })
  expect(faults).toEqual([])
})

test('a MongoDB that is down is reported without its password', async () => {
  const [port] = await freePorts(1)
  for (const command of ['doctor', 'in-doubt']) {
    const url = `orders=mongodb://ann:made-up-word@127.0.0.1:${port}/shop`
    const { code, stdout, stderr } = await concordat([command, '--decide-in', url, '--timeout', '500'])
    expect([code, stdout]).toEqual([1, expect.stringMatching(/"orders" is not available/)])
    expect(stdout + stderr).not.toContain('made-up-word')
  }
})

test('without the driver, a command says what to install', async () => {
  const folder = testFolder()
  for (const path of ['bin', 'package.json']) cpSync(join(root, path), join(folder, path), { recursive: true })
  mkdirSync(join(folder, 'node_modules'))
  for (const name of Object.keys(JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).dependencies))
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name))
  const [port] = await freePorts(1)
  const args = ['in-doubt', '--decide-in', `mongodb://127.0.0.1:${port}/shop`]
  const command = TestProcess.node([join(folder, 'bin/cli/main.js'), ...args])
  await command.outputAt(2)
  expect(command.stderr).toContain('npm install mongodb')
})
