import { join } from 'node:path'
import postgresJs from 'postgres'
import type * as client from '../src/client/index.ts'
import type * as messagesModule from '../src/messages/index.ts'
import type * as postgresModule from '../src/resources/postgres/index.ts'
import type * as sagaModule from '../src/saga/index.ts'
import { ACCOUNTS_PER_CALLER } from './lib/accounts.ts'
import { built } from './lib/built.ts'
import { drive } from './lib/samples.ts'
import { serveJobs } from './lib/worker.ts'

/** The load process of `messages`: an application with an outbox and a saga. */
export type MessagesJob =
  | { readonly kind: 'open'; readonly url: string; readonly directory: string }
  /** Stores messages that wait. */
  | { readonly kind: 'fill'; readonly count: number; readonly keys: number }
  /** Publishes all that wait. Results in how long it took, in ms. */
  | { readonly kind: 'drain'; readonly count: number }
  /** Commits one change with one message at a time. Results in the ms from each commit to the broker. */
  | { readonly kind: 'single'; readonly seconds: number }
  /** Commits such transactions with many callers, and `each` messages in one. Results in messages a second. */
  | { readonly kind: 'stream'; readonly callers: number; readonly seconds: number; readonly each?: number }
  /** Begins sagas, and resolves when each of them waits in a call. */
  | { readonly kind: 'begin'; readonly count: number }
  /** Results in the times, ms since 1970, at which this process went on with so many sagas of another one. */
  | { readonly kind: 'takeOver'; readonly count: number }
  /** Publishes without end. Results in the time at which the next message reached the broker. */
  | { readonly kind: 'publish' }

const { Concordat } = await built<typeof client>('client')
const { postgres } = await built<typeof postgresModule>('resources/postgres')
const { outbox } = await built<typeof messagesModule>('messages')
const { sagas } = await built<typeof sagaModule>('saga')

const SESSIONS = 40

type Application = Awaited<ReturnType<typeof open>>

async function open(url: string, directory: string) {
  const sql = postgresJs(url, { max: SESSIONS, onnotice: () => {} })
  const shop = postgres(sql, { name: 'shop' })
  const concordat = await Concordat.embedded({ dataDir: join(directory, `log-${process.pid}`), resources: [shop] })
  let published = 0
  let lastMs = 0
  let onPublished = (): void => {}
  const openOutbox = (): messagesModule.Outbox =>
    outbox(concordat, {
      database: shop,
      create: true,
      publish: async (messages) => {
        lastMs = performance.now()
        published += messages.length
        onPublished()
      },
    })
  const work = sagas(concordat, { journal: shop, create: true, concurrency: 200 })
  const waiting: number[] = []
  let onWaiting = (): void => {}
  let isHeir = false
  const wait = work.define('wait', async (saga) => {
    await saga.call('wait', async () => {
      waiting.push(Date.now())
      onWaiting()
      if (!isHeir) await new Promise(() => {})
    })
  })
  return {
    concordat,
    shop,
    openOutbox,
    work,
    wait,
    waiting,
    /** From now on each saga ends. */
    inherit: (): void => {
      isHeir = true
    },
    published: () => published,
    /** When the latest message reached the broker. */
    lastMs: () => lastMs,
    /** Resolves when `isTrue`; looks at each message and each saga. */
    until: (isTrue: () => boolean): Promise<void> =>
      new Promise((resolve) => {
        onPublished = onWaiting = () => {
          if (isTrue()) resolve()
        }
        onPublished()
      }),
  }
}

/** As so many committed transactions leave them, but in one statement. */
async function fill({ shop, openOutbox }: Application, count: number, keys: number): Promise<void> {
  // Creates the table.
  await openOutbox().list()
  await shop.sql`insert into concordat_outbox (id, topic, message_key, body, headers)
    select gen_random_uuid(), 'sales', case when ${keys}::int > 0 then 'key-' || n % ${keys}::int end, n::text, '{}'
    from generate_series(1, ${count}::int) n`
}

async function sell(
  { concordat, shop }: Application,
  events: messagesModule.Outbox,
  account: number,
  each = 1,
): Promise<void> {
  await concordat.transaction(async () => {
    await shop.sql`update accounts set balance = balance - 1 where id = ${account}`
    await events.sendAll(Array.from({ length: each }, () => ({ topic: 'sales', value: { account } })))
  })
}

async function single(
  application: Application,
  events: messagesModule.Outbox,
  seconds: number,
): Promise<readonly number[]> {
  const latencies: number[] = []
  await drive(1, seconds, async () => {
    const before = application.published()
    await sell(application, events, 1)
    const committedMs = performance.now()
    await application.until(() => application.published() > before)
    latencies.push(Math.max(0, application.lastMs() - committedMs))
  })
  return latencies
}

async function stream(
  application: Application,
  events: messagesModule.Outbox,
  callers: number,
  seconds: number,
  each = 1,
): Promise<number> {
  const [before, begunMs] = [application.published(), performance.now()]
  const { latencies } = await drive(callers, seconds, async (caller) => {
    await sell(application, events, caller * ACCOUNTS_PER_CALLER, each)
  })
  await application.until(() => application.published() - before >= each * latencies.length)
  return ((each * latencies.length) / (performance.now() - begunMs)) * 1000
}

async function drain({ published, until }: Application, events: messagesModule.Outbox, count: number): Promise<number> {
  const [before, begunMs] = [published(), performance.now()]
  await events.start()
  await until(() => published() - before >= count)
  return performance.now() - begunMs
}

/** Work with an outbox that publishes meanwhile. */
async function publishing<T>(
  application: Application,
  work: (events: messagesModule.Outbox) => Promise<T>,
): Promise<T> {
  const events = application.openOutbox()
  await events.start()
  const result = await work(events)
  await events.close()
  return result
}

async function takeOver({ work, waiting, inherit, until }: Application, count: number): Promise<readonly number[]> {
  inherit()
  await work.start()
  await until(() => waiting.length >= count)
  return waiting.splice(0)
}

let application: Application | undefined

serveJobs<MessagesJob, unknown>(async (job) => {
  if (job.kind === 'open') {
    application = await open(job.url, job.directory)
    return undefined
  }
  const own = application!
  switch (job.kind) {
    case 'fill':
      return fill(own, job.count, job.keys)
    case 'drain': {
      const events = own.openOutbox()
      const tookMs = await drain(own, events, job.count)
      await events.close()
      return tookMs
    }
    case 'single':
      return publishing(own, (events) => single(own, events, job.seconds))
    case 'stream':
      return publishing(own, (events) => stream(own, events, job.callers, job.seconds, job.each))
    case 'begin':
      await own.work.start()
      for (let saga = 0; saga < job.count; saga++) own.wait.run(`${process.pid}-${saga}`, null).catch(() => {})
      return own.until(() => own.waiting.length >= job.count)
    case 'takeOver':
      return takeOver(own, job.count)
    default: {
      await drain(own, own.openOutbox(), 1)
      return Date.now()
    }
  }
})
