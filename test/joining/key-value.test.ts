// @module-tag slow

import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { Concordat, type Transaction } from '../../src/client/index.ts'
import type { KeyValueStore } from '../../src/databases/kv/index.ts'
import { REPORT_HEADER } from '../../src/protocol/index.ts'
import { KvProcess } from '../participants/key-value.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import { Places, serve } from './joining.support.ts'

const SERVICE = join(import.meta.dirname, 'key-value-service.mjs')

let places: Places
let participant: KvProcess
let accounts: KeyValueStore
let concordat: Concordat
/** A process of its own, with rows in PostgreSQL and balances in the participant. */
let service: { readonly url: string; kill(): Promise<unknown> }

beforeAll(async () => {
  places = await Places.start()
  return () => places.close()
})

beforeEach(async () => {
  await places.clear()
  const fleet = await Fleet.start({ size: 1, config: { resources: places.configured, participants: ['accounts'] } })
  participant = await KvProcess.start(fleet, 'accounts', { rules: [{ kind: 'notBelowZero', prefix: 'account/' }] })
  accounts = participant.store()
  await accounts.put('account/ada', 10)
  service = await startService(fleet)
  concordat = new Concordat({ coordinators: fleet.addresses, secret: SECRET, timeoutMs: 30_000, closeTimeoutMs: 500 })
  onTestFinished(() => concordat.close())
})

async function startService({ addresses: coordinators, cluster }: Fleet): Promise<typeof service> {
  const { name, address } = participant
  const orders = { coordinators, cluster, secret: SECRET, url: places.stockUrl, accounts: { name, address } }
  const started = TestProcess.node([SERVICE, JSON.stringify(orders)])
  return { url: `http://127.0.0.1:${await started.firstLine()}/`, kill: () => started.kill() }
}

interface Call {
  readonly what?: string
  readonly key: string
  readonly amount: number
  readonly enlists?: boolean
  readonly status?: number
}

function post(tx: Transaction, url: string, call: Call, optional = false): Promise<Response> {
  return tx.fetch(url, { method: 'POST', body: JSON.stringify(call) }, { optional })
}

/** Long before the transaction's time is over. */
async function nothingHeld(): Promise<void> {
  await places.quiet()
  await until('the participant holds nothing', async () => (await participant.status())?.transactions === 0)
}

test('P1: what a joined service does in a key-value store commits with its caller, and with its rows', async () => {
  await concordat.transaction(async (tx) => {
    await places.stock.query('select 1')
    const answer = await post(tx, service.url, { what: 'called', key: 'account/ada', amount: -4 })
    // It sees what it wrote, and no other transaction does.
    expect([answer.status, await answer.text()]).toEqual([200, '6'])
  })
  expect([await accounts.get('account/ada'), await accounts.get('paid/account/ada')]).toEqual([6, -4])
  await until('the row is there', async () => (await places.entries()).includes('called'))

  // Enlisted, and with nothing in a database.
  await concordat.transaction((tx) => post(tx, service.url, { key: 'account/ada', amount: -1, enlists: true }))
  expect(await accounts.get('account/ada')).toBe(5)
  await nothingHeld()
})

test('P1: it is rolled back with its caller, when it fails, when a rule forbids it, and when its caller works there, too', async () => {
  const paying = { what: 'called', key: 'account/ada', amount: -4 }
  const thrown = await failure(
    concordat.transaction(async (tx) => {
      expect((await post(tx, service.url, paying)).status).toBe(200)
      throw new Error('no lamp')
    }),
  )
  expect(thrown.message).toBe('no lamp')
  await nothingHeld()
  const failed = await failure(concordat.transaction((tx) => post(tx, service.url, { ...paying, status: 409 })))
  expect(failed).toMatchObject({ code: 'TXN_ABORTED', reason: 'callFailed' })
  await nothingHeld()
  const broken = await failure(concordat.transaction((tx) => post(tx, service.url, { ...paying, amount: -11 })))
  expect(broken).toMatchObject({ code: 'TXN_ABORTED', reason: 'votedAbort', participant: 'accounts' })
  await nothingHeld()
  const twice = await failure(
    concordat.transaction(async (tx) => {
      await accounts.add('account/ada', -1)
      await post(tx, service.url, paying)
    }),
  )
  expect(twice).toMatchObject({ code: 'TXN_ABORTED', reason: 'callFailed' })
  expect(twice.message).toContain('A transaction has one branch at a participant')
  await nothingHeld()
  expect([await accounts.get('account/ada'), await places.entries()]).toEqual([10, []])
})

test('P1: a service that dies before the vote takes its work along, and the transaction aborts at once', async () => {
  const error = await failure(
    concordat.transaction(async (tx) => {
      await post(tx, service.url, { key: 'account/ada', amount: -4 })
      await service.kill()
    }),
  )
  expect(error).toMatchObject({ code: 'TXN_ABORTED', participant: 'accounts', retryable: true })
  await nothingHeld()
  expect(await accounts.get('account/ada')).toBe(10)
})

test('an optional call whose answer is lost leaves nothing in the participant, and gives its locks back soon', async () => {
  const gateway = await serve(async (request, response) => {
    const headers = { 'concordat-tx': String(request.headers['concordat-tx']) }
    const answer = await fetch(service.url, { method: 'POST', body: await text(request), headers })
    expect(answer.headers.get(REPORT_HEADER)).toContain('joined')
    response.writeHead(504).end()
  })
  await concordat.transaction(async (tx) => {
    await places.stock.query("insert into entries values ('caller')")
    const answer = await post(tx, gateway, { what: 'called', key: 'account/ada', amount: -4 }, true)
    expect(answer.status).toBe(504)
  })
  await nothingHeld()
  expect([await accounts.get('account/ada'), await places.entries()]).toEqual([10, ['caller']])
})
