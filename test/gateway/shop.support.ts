import mysql2 from 'mysql2/promise'
import { expect, onTestFinished } from 'vitest'
import { silentLogger as logger } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { outbox } from '../../src/workflows/messages/index.ts'
import { Refused, sagas } from '../../src/workflows/saga/index.ts'
import { testPool } from '../support/fixtures.support.ts'
import { program } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'

/** Occurs in every payload of the shop, and nowhere else. */
export const SECRET = 'card-4242'

export const JOURNAL = { journal: 'shop/concordat_saga', name: 'order' }

export function sagaPath(id: string): string {
  return `saga?${new URLSearchParams({ ...JOURNAL, id })}`
}

export function databaseAt(url: string, name: string): Resource<unknown> {
  if (url.startsWith('postgres')) return postgres(testPool({ connectionString: url }), { name })
  const pool = mysql2.createPool(url)
  onTestFinished(() => pool.end())
  return mysql(pool, { name })
}

/** An application with sagas and an outbox. Refunds fail until `fix` is called, and the broker rejects the topic `invoices`. */
export async function openShop(shop: Resource<unknown>, others: readonly Resource<unknown>[] = []) {
  const concordat = new Concordat({ decideIn: shop, resources: [shop, ...others], create: true, logger })
  const orders = sagas(concordat, { name: 'test', database: shop, create: true, logger })
  const publish = async (messages: readonly { readonly topic: string }[]): Promise<void> => {
    if (messages.some(({ topic }) => topic === 'invoices')) throw new Error('the topic invoices does not exist')
  }
  const events = outbox(concordat, {
    database: shop,
    name: 'shop',
    table: 'concordat_outbox',
    create: true,
    logger,
    publish,
  })
  /** What the refunds received. */
  const refunded: unknown[] = []
  let isFixed = false
  const order = orders.define(
    'order',
    async (saga, { ending }: { ending: 'done' | 'stuck' | 'waiting'; card: string }) => {
      await saga.step('reserve', () => ({ shelf: 12, paidWith: SECRET }), { compensate: () => {} })
      await saga.call('charge-card', () => `receipt for ${SECRET}`, {
        attempts: 3,
        compensate: (receipt) => {
          if (!isFixed && receipt !== 'manual') throw new Refused('the payment service rejects refunds')
          refunded.push(receipt)
        },
      })
      if (ending === 'waiting') return saga.event('approved', { timeoutMs: 86_400_000 })
      return saga.step('ship', () => {
        if (ending === 'stuck') throw new Refused('the address does not exist')
        return { parcel: `parcel of ${SECRET}` }
      })
    },
  )
  await orders.start()
  onTestFinished(async () => {
    await Promise.all([orders.close(), events.close()])
    await concordat.close()
  })
  const stateOf = async (id: string) => (await orders.list({ limit: 1_000 })).find((each) => each.id === id)?.state
  return {
    concordat,
    events,
    refunded,
    stateOf,
    fix: (): void => {
      isFixed = true
    },
    /** Begins a saga, and waits until it is in that state. */
    begin: async (id: string, ending: 'done' | 'stuck' | 'waiting'): Promise<void> => {
      await outside(() => order.begin(id, { ending, card: SECRET }))
      await expect.poll(() => stateOf(id)).toBe(ending)
    },
  }
}

type Queried = { query(text: string): Promise<unknown> }

/** Commits a row in the table `items` of each database. @returns the txid */
export async function commitInBoth(client: Concordat, ...databases: readonly unknown[]): Promise<string> {
  for (const each of databases as Queried[]) await each.query('create table if not exists items (n int)')
  return client.transaction(async ({ txid }) => {
    for (const each of databases as Queried[]) await each.query('insert into items values (1)')
    return txid
  })
}

export interface TestConsole {
  readonly process: TestProcess
  readonly link: string
  readonly origin: string
  /** The URL of the overview, without its last slash. */
  readonly home: string
  /** Fetches a page's data, or posts a change, with the link's code as a token. */
  // biome-ignore lint/suspicious/noExplicitAny: the tests match parts of it
  ask(path: string, body?: object): Promise<any>
}

/** Runs `concordat console` with these arguments until the test ends. */
export async function startConsole(...args: readonly string[]): Promise<TestConsole> {
  const running = TestProcess.node([program(), 'console', ...args])
  const link = await running.firstLine()
  const { origin, hash } = new URL(link)
  const headers = {
    authorization: `Bearer ${hash.slice(1)}`,
    accept: 'application/json',
    'content-type': 'application/json',
  }
  const ask = async (path: string, body?: object) => {
    const answer = await fetch(`${origin}/${path}`, {
      headers,
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    })
    const { view, ...rest } = (await answer.json()) as { readonly view?: object }
    return view ?? { status: answer.status, ...rest }
  }
  return { process: running, link, origin, home: link.replace(/\/sign-in.*/, ''), ask }
}
