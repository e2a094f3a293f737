import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { programOf } from '../../scripts/lib/needs.ts'
import { Concordat, type DecidingDatabaseOptions, service, type Transaction } from '../../src/client/index.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { httpParticipant } from '../../src/participant/http/index.ts'
import { joining } from '../../src/participant/joining/index.ts'
import { BRANCH_HEADER } from '../../src/protocol/index.ts'
import { connect, Servers } from '../deciding-database/deployment.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { concordat, LONG_TIMEOUT } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import type { CallerOrders } from './dying-caller.ts'
import { PYTHON_EXAMPLE, ServiceProcess } from './http-services.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const CALLER = fileURLToPath(new URL('./dying-caller.ts', import.meta.url))
const TOKEN = 'a token that only the Python service knows'

async function listen(listener: RequestListener): Promise<number> {
  const server = createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return (server.address() as AddressInfo).port
}

/** A service with `httpParticipant`. It votes read-only for the amount 0, and to abort for 13. */
async function startSavings() {
  const aside = new Map<string, number>()
  const seen = {
    balance: 0,
    requests: [] as string[],
    onRequest: async (_operation: string): Promise<unknown> => undefined,
  }
  const participant = await httpParticipant({
    ...{
      name: 'savings',
      cluster: 'decide-in',
      journal: join(testFolder(), 'journal'),
      credentials: { secret: SECRET },
    },
    prepare({ gid }) {
      if (aside.get(gid) === 13) throw new Error('unlucky')
      return aside.get(gid) === 0 && aside.delete(gid) ? 'readOnly' : undefined
    },
    commit({ gid }) {
      seen.balance += aside.get(gid) ?? 0
      aside.delete(gid)
    },
    abort: ({ gid }) => void aside.delete(gid),
  })
  onTestFinished(() => participant.close())
  const port = await listen(async (request, response) => {
    const operation = /\/v1\/([\w-]+)/.exec(request.url!)?.[1]
    if (operation !== undefined) {
      if (operation !== 'in-doubt') seen.requests.push(operation)
      return (await seen.onRequest(operation)) === undefined
        ? participant.node()(request, response)
        : response.destroy()
    }
    const { amount, isLast } = (await json(request)) as { amount: number; isLast?: boolean }
    const ticket = String(request.headers[BRANCH_HEADER])
    await participant.work(ticket, async ({ gid }) => void aside.set(gid, amount))
    return response.writeHead(200, isLast ? await participant.vote(ticket) : {}).end('{}')
  })
  return { savings: new ServiceProcess('savings', port, []), seen, aside }
}

async function openBank(credentials: { TOKEN: string } | { SECRET: string } = { TOKEN }) {
  const [port = 0] = await freePorts(1)
  const payments = new ServiceProcess('payments', port, [programOf('python'), PYTHON_EXAMPLE], {
    ...{ CLUSTER: 'decide-in', NAME: 'payments', PORT: String(port), ACCOUNTS: 'ada=100', ...credentials },
    DATABASE: join(testFolder(), 'payments.db'),
  })
  const starting = [servers.database('pg', await servers.deciding('pg')), startSavings(), payments.start()] as const
  const [ordersUrl, { savings, seen, aside }] = await Promise.all(starting)
  const orders = connect('pg', ordersUrl, 'orders')
  const resources = [
    service('payments', { url: `${payments.url}/concordat`, ...('TOKEN' in credentials && { token: TOKEN }) }),
    service('savings', { url: `${savings.url}/concordat` }),
  ]
  const replica = (options: Partial<DecidingDatabaseOptions> = {}): Concordat => {
    const caller = new Concordat({ decideIn: orders.resource, resources, secret: SECRET, create: true, ...options })
    onTestFinished(() => caller.close())
    return caller
  }
  const move = async (tx: Transaction, amount: number, isLast = false): Promise<void> => {
    await payments.call(tx, '/charge', { account: 'ada', amount })
    await savings.call(tx, '/charge', { amount, isLast })
  }
  /** Ada's balance, which lacks what is set aside; the savings; and the number of credits that are set aside. */
  const balances = async () => [((await payments.get('/accounts')) as { ada: number }).ada, seen.balance, aside.size]
  return { ordersUrl, orders, payments, savings, seen, resources, replica, move, balances }
}

describe('services with their own commit logic, and a deciding database', { tags: ['python'] }, () => {
  test('they commit with the database, or roll back with it', async () => {
    const { orders, replica, move, balances } = await openBank()
    const caller = replica()
    const book = (id: number, amount: number, after = (): void => {}) =>
      caller.transaction(async (tx) => {
        await orders.book(id)
        await move(tx, amount)
        after()
      })
    await book(1, 40)
    expect(await balances()).toEqual([60, 40, 0])
    await expect(book(2, 10, () => expect.unreachable('no'))).rejects.toThrow('no')
    await expect(book(3, 13)).rejects.toMatchObject({ reason: 'votedAbort', participant: 'savings', retryable: false })
    await expect(book(4, 500)).rejects.toThrow('NOT_ENOUGH_MONEY')
    expect([await balances(), await orders.query('SELECT id FROM bookings')]).toEqual([[60, 40, 0], [{ id: 1 }]])
  })

  test('a read-only vote saves the decision, and a vote in the response saves PREPARE', async () => {
    const { seen, replica, move, balances } = await openBank()
    const caller = replica()
    await caller.transaction((tx) => move(tx, 0))
    expect(seen.requests.splice(0)).toEqual(['prepare'])
    await caller.transaction((tx) => move(tx, 40, true))
    expect([seen.requests, await balances()]).toEqual([['commit'], [60, 40, 0]])
  })

  test('without the endpoint "ended", a repeated commit lets the commit row be deleted', async () => {
    const { orders, seen, replica, move, balances } = await openBank()
    const caller = replica({ keepMs: 1_000 })
    await caller.transaction((tx) => move(tx, 40))
    const rows = async () => [(await caller.resolve()).problems, await orders.query('SELECT 1 FROM concordat_decision')]
    await expect.poll(rows, { interval: 200 }).toEqual([[], []])
    expect([seen.requests.slice(0, 4), await balances()]).toEqual([
      ['prepare', 'commit', 'ended', 'commit'],
      [60, 40, 0],
    ])
  })

  test.for([
    ['prepare', 'a replica', [100, 0, 0]],
    ['commit', 'a replica', [60, 40, 0]],
    ['commit', 'an operator', [60, 40, 0]],
  ] as const)(
    'after the caller is killed during its %s, %s ends the branches',
    { tags: ['slow'] },
    async ([point, who, expected]) => {
      const { ordersUrl, payments, savings, seen, replica, balances } = await openBank({ SECRET })
      const services = [payments, savings].map(({ name, url }) => ({ name, url }))
      const request = { account: 'ada', amount: 40 }
      const dying = TestProcess.ordered(CALLER, { ordersUrl, secret: SECRET, services, request } satisfies CallerOrders)
      seen.onRequest = async (operation) =>
        operation === point && dying.isRunning ? dying.kill().then(() => 'lost') : undefined
      await dying.outputAt('SIGKILL')
      expect(await balances()).toEqual([60, 0, 1])

      const flags = [
        '--decide-in',
        ordersUrl,
        '--resources',
        services.map(({ name, url }) => `${name}=${url}/concordat`).join(),
      ]
      const run = (...args: string[]) =>
        concordat([...args, ...flags, ...LONG_TIMEOUT], { env: { CONCORDAT_SECRET: SECRET } })
      const caller = who === 'a replica' ? replica() : undefined
      if (caller === undefined)
        await run('settle', JSON.parse((await run('in-doubt', '--json')).stdout).branches[0].txid, '--yes')
      await expect.poll(async () => caller?.resolve().then(balances) ?? balances(), { interval: 200 }).toEqual(expected)
    },
  )

  test('a joined handler enlists them, and they commit only with its call', async () => {
    const { resources, replica, move, balances } = await openBank()
    const items = connect('pg', await servers.database('pg', await servers.preparing()), 'items')
    const joins = await joining({ name: 'stock', secret: SECRET, resources: [items.resource], create: true })
    onTestFinished(() => joins.close())
    const port = await listen(
      joins.node(async (request, response) => {
        const [, amount, status] = request.url!.split('/').map(Number)
        await items.book(amount!)
        await move(joins.transaction(request)!, amount!, true)
        response.writeHead(status!).end()
      }),
    )
    const url = `http://127.0.0.1:${port}`
    const caller = replica({ resources: [...resources, service('stock', { url: `${url}/concordat` })] })
    await expect(caller.transaction((tx) => tx.fetch(`${url}/10/409`))).rejects.toMatchObject({ reason: 'callFailed' })
    await expect(caller.transaction((tx) => tx.fetch(`${url}/13/200`))).rejects.toMatchObject({
      participant: 'savings',
    })
    expect(await balances()).toEqual([100, 0, 0])
    await caller.transaction(async (tx) => {
      await tx.fetch(`${url}/5/409`, {}, { optional: true })
      await tx.fetch(`${url}/40/200`)
    })
    await expect.poll(balances).toEqual([60, 40, 0])
    expect(await items.query('SELECT id FROM bookings')).toEqual([{ id: 40 }])
  })
})
