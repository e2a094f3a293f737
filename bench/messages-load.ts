import { join } from 'node:path'
import postgresJs from 'postgres'
import type * as client from '../src/client/index.ts'
import type * as postgresModule from '../src/databases/postgres/index.ts'
import type * as messagesModule from '../src/workflows/messages/index.ts'
import type * as sagaModule from '../src/workflows/saga/index.ts'
import { ACCOUNTS_PER_CALLER } from './lib/accounts.ts'
import { built } from './lib/built.ts'
import { drive } from './lib/samples.ts'

const { Concordat } = await built<typeof client>('client')
const { postgres } = await built<typeof postgresModule>('databases/postgres')
const { outbox } = await built<typeof messagesModule>('workflows/messages')
const { sagas } = await built<typeof sagaModule>('workflows/saga')

const SESSIONS = 40

/** The load process of `messages`: an application with an outbox and a saga. */
export async function open({ url, directory }: { readonly url: string; readonly directory: string }) {
  const shop = openShop(url)
  const concordat = await Concordat.embedded({ data: join(directory, `log-${process.pid}`), resources: [shop] })
  return { ...outboxLoad(concordat, shop), ...sagaLoad(concordat, shop) }
}

type Shop = ReturnType<typeof openShop>

function openShop(url: string) {
  return postgres(postgresJs(url, { max: SESSIONS, onnotice: () => {} }), { name: 'shop' })
}

/** Counts events, and notes when the latest one happened. */
class Counter {
  count = 0
  lastMs = 0
  #onCount = (): void => {}

  add(count: number): void {
    this.lastMs = performance.now()
    this.count += count
    this.#onCount()
  }

  reaches(count: number): Promise<void> {
    return new Promise((resolve) => {
      this.#onCount = () => {
        if (this.count >= count) resolve()
      }
      this.#onCount()
    })
  }
}

function outboxLoad(concordat: client.Concordat, shop: Shop) {
  const published = new Counter()
  const openOutbox = (): messagesModule.Outbox =>
    outbox(concordat, {
      database: shop,
      name: 'shop',
      table: 'concordat_outbox',
      create: true,
      publish: async (messages) => published.add(messages.length),
    })

  /** Work with an outbox that publishes meanwhile. */
  const publishing = async <T>(work: (events: messagesModule.Outbox) => Promise<T>): Promise<T> => {
    const events = openOutbox()
    await events.start()
    const result = await work(events)
    await events.close()
    return result
  }

  const sell = (events: messagesModule.Outbox, account: number, each: number): Promise<void> =>
    concordat.transaction(async () => {
      await shop.sql`update accounts set balance = balance - 1 where id = ${account}`
      await events.sendAll(Array.from({ length: each }, () => ({ topic: 'sales', value: { account } })))
    })

  return {
    /** Stores messages that wait, as so many committed transactions leave them, but in one statement. */
    async fill(count: number, keys: number): Promise<void> {
      // Creates the table.
      await openOutbox().list()
      await shop.sql`insert into concordat_outbox (id, topic, message_key, body, headers)
        select gen_random_uuid(), 'sales', case when ${keys}::int > 0 then 'key-' || n % ${keys}::int end, n::text, '{}'
        from generate_series(1, ${count}::int) n`
    },
    /** Publishes so many that wait. @returns how long it took, in ms */
    drain(count: number): Promise<number> {
      const [before, begunMs] = [published.count, performance.now()]
      return publishing(async () => {
        await published.reaches(before + count)
        return performance.now() - begunMs
      })
    },
    /** Commits one change with one message at a time. @returns the ms from each commit to the broker */
    single: (seconds: number): Promise<readonly number[]> =>
      publishing(async (events) => {
        const latencies: number[] = []
        await drive(1, seconds, async () => {
          const before = published.count
          await sell(events, 1, 1)
          const committedMs = performance.now()
          await published.reaches(before + 1)
          latencies.push(Math.max(0, published.lastMs - committedMs))
        })
        return latencies
      }),
    /** Commits such transactions with many callers, and `each` messages in one. @returns messages a second */
    stream: (callers: number, seconds: number, each: number): Promise<number> =>
      publishing(async (events) => {
        const [before, begunMs] = [published.count, performance.now()]
        const { latencies } = await drive(callers, seconds, (caller) =>
          sell(events, caller * ACCOUNTS_PER_CALLER, each),
        )
        await published.reaches(before + each * latencies.length)
        return ((each * latencies.length) / (performance.now() - begunMs)) * 1000
      }),
    /** Publishes without end. @returns the time at which the next message reached the broker */
    async publish(): Promise<number> {
      const before = published.count
      await openOutbox().start()
      await published.reaches(before + 1)
      return Date.now()
    },
  }
}

function sagaLoad(concordat: client.Concordat, shop: Shop) {
  const work = sagas(concordat, { name: 'bench', database: shop, create: true, concurrency: 200 })
  const calls = new Counter()
  const calledMs: number[] = []
  let isHeir = false
  const wait = work.define('wait', async (saga) => {
    await saga.call('wait', async () => {
      calledMs.push(Date.now())
      calls.add(1)
      if (!isHeir) await new Promise(() => {})
    })
  })
  return {
    /** Begins sagas, and resolves when each of them waits in a call. */
    async begin(count: number): Promise<void> {
      await work.start()
      for (let saga = 0; saga < count; saga++) wait.run(`${process.pid}-${saga}`, null).catch(() => {})
      await calls.reaches(count)
    },
    /** @returns the times, ms since 1970, at which this process went on with so many sagas of another one */
    async takeOver(count: number): Promise<readonly number[]> {
      isHeir = true
      await work.start()
      await calls.reaches(count)
      return calledMs
    },
  }
}
