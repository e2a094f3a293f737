// @module-tag slow
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { expect, test } from 'vitest'
import { asCluster, newTxid, votedBranch } from '../support/decisions.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { root } from '../support/program.support.ts'
import { MARKUP } from './browser.support.ts'
import { gatewayFleet, listening } from './gateway.support.ts'
import { startConsole } from './shop.support.ts'

test('the console has at most 60 kB, packed, and loads nothing else', () => {
  const sizes = ['console.js', 'sign-in.js', 'console.css', 'icon.svg'].map((name) => {
    return gzipSync(readFileSync(join(root, 'bin/gateway', name))).length
  })
  expect(sizes.reduce((sum, size) => sum + size, 0)).toBeLessThan(60_000)
})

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

test('with a leader that records no history, the pages say so and show the rest', async () => {
  const fleet = await Fleet.start({ size: 1 })
  const { ask } = await startConsole('--coordinators', fleet.addresses.join(','))
  const said = expect.stringContaining('records no history')
  await expect.poll(() => ask('')).toMatchObject({ findings: [{ level: 'ok' }], limits: said })
  await expect.poll(() => ask('transactions')).toMatchObject({ error: said })
  await expect.poll(() => ask(`transactions/${newTxid()}`)).toMatchObject({ decision: 'unknown', sequence: said })
  await expect.poll(() => ask('fleet')).toMatchObject({ nodes: [{ role: 'leader' }] })
})

test('`concordat console` passes an operator’s command to the leader, and refuses a viewer’s', async () => {
  const fleet = await Fleet.start({ size: 1 })
  const flags = ['--coordinators', fleet.addresses.join(',')]
  const consoles = await Promise.all([startConsole(...flags), startConsole(...flags, '--read-only')])
  const path = `v1/transactions/${newTxid()}/acknowledge`
  await expect
    .poll(() => Promise.all(consoles.map(({ ask }) => ask(path, { reason: 'checked' }))))
    .toMatchObject([{ status: 409, message: expect.stringContaining('nothing to acknowledge') }, { status: 403 }])
})
