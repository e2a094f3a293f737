// @module-tag search
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { Prng } from '../../src/base/index.ts'
import { Relay } from '../deciding-database/relay.support.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { pause } from '../support/waiting.support.ts'
import type { Answer, Orders } from './application.support.ts'
import { connect, type Driver, isPostgres, Servers } from './shop.support.ts'

const PROGRAM = fileURLToPath(new URL('application.support.ts', import.meta.url))

/** In each of the six cases. */
const FAULTS = amount(3, 9)
const REQUESTS_FOR_EACH_FAULT = 12
const HOMES: readonly Driver[] = ['pg', 'MariaDB', 'postgres.js']

const servers = new Servers()
afterAll(() => servers.close())

/** A replica that a supervisor restarts. It reaches each database through a relay of its own. */
class Replica {
  readonly relays: readonly Relay[]
  readonly #orders: Orders
  readonly #calls = new Map<number, (answer: Omit<Answer, 'call'>) => void>()
  #process: Promise<TestProcess>
  #count = 0

  constructor(orders: Orders, relays: readonly Relay[]) {
    this.relays = relays
    this.#orders = { ...orders, databases: orders.databases.map((each, at) => ({ ...each, url: relays[at]!.url })) }
    this.#process = Promise.resolve(this.#start())
  }

  async call(request: number): Promise<Omit<Answer, 'call'>> {
    const { child, isRunning } = await this.#process
    if (!isRunning) return { code: 'killed' }
    const call = ++this.#count
    child.stdin.write(`${JSON.stringify({ call, request })}\n`)
    return new Promise((resolve) => this.#calls.set(call, resolve))
  }

  async kill(): Promise<void> {
    const old = await this.#process
    this.#process = old.kill().then(() => this.#start())
    await this.#process
  }

  #start(): TestProcess {
    const process = TestProcess.ordered(PROGRAM, this.#orders)
    process.child.stdin.on('error', () => {})
    createInterface({ input: process.child.stdout }).on('line', (line) => {
      const { call, ...answer } = JSON.parse(line) as Answer
      this.#calls.get(call)?.(answer)
    })
    process.child.on('close', (code) => {
      for (const answer of this.#calls.values()) answer({ code: code === null ? 'killed' : 'crashed' })
      this.#calls.clear()
    })
    return process
  }
}

const CASES = (['deciding', 'embedded', 'fleet'] as const).flatMap((mode, at) =>
  [1, 2].map((count) => ({
    mode,
    count,
    home: HOMES[(SEED + at + count) % HOMES.length]!,
    seed: SEED * 6 + at * 2 + count,
  })),
)

test.for(CASES)(
  'P11: under kills and cut connections, callers that only repeat their call take effect exactly once: $mode with $count',
  { tags: ['slow', 'mariadb'] },
  async ({ mode, count, home, seed }) => {
    const [faults, callers] = [new Prng(seed), new Prng(seed + 2 ** 32)]
    const databases = [{ name: 'flights', driver: home, ...(await servers.place(home)) }]
    const other = isPostgres(home) && faults.chance(0.5) ? 'MariaDB' : 'pg'
    if (count === 2) databases.push({ name: 'hotels', driver: other, ...(await servers.place(other, 'hotels')) })
    const observers = databases.map((each) => connect(isPostgres(each.driver) ? 'pg' : each.driver, each, each.name))
    for (const { query } of observers) await query('ALTER TABLE bookings ADD txid char(36)')
    const resources = databases.map(
      ({ name, driver, url }) => ({ name, url, kind: isPostgres(driver) ? 'postgres' : 'mysql' }) as const,
    )
    const fleet = mode === 'fleet' ? await Fleet.start({ size: 1, config: { resources } }) : undefined
    const start = async (): Promise<Replica> => {
      const decider = mode === 'embedded' ? { dataDir: testFolder() } : fleet && { coordinators: fleet.addresses }
      return new Replica({ databases, ...decider }, await Promise.all(databases.map(({ url }) => Relay.before(url))))
    }
    const replicas = [await start(), await start()]

    const counts: Record<string, number> = {}
    const note = (what: string): void => {
      counts[what] = (counts[what] ?? 0) + 1
    }
    /** By request: every result that a caller received. */
    const results: Set<string>[] = []
    const end = new AbortController()
    onTestFinished(() => end.abort())
    const callUntilAnswered = async (request: number): Promise<void> => {
      while (!end.signal.aborted) {
        const { txid, hasRun, code } = await callers.pick(replicas).call(request)
        note(code ?? (hasRun ? 'first results' : 'stored results'))
        if (code === 'crashed' || code?.startsWith('KEY_R')) throw new Error(`request ${request}: ${code}`)
        if (txid !== undefined) return void results[request]!.add(txid)
        await pause(50)
      }
    }
    const send = (): Promise<unknown> => {
      const request = results.push(new Set()) - 1
      // An impatient caller sends it twice.
      return Promise.all(Array.from({ length: callers.chance(0.3) ? 2 : 1 }, () => callUntilAnswered(request)))
    }

    const requests: Promise<unknown>[] = []
    for (let fault = 0; fault < FAULTS; fault++) {
      const batch = Array.from({ length: REQUESTS_FOR_EACH_FAULT }, send)
      requests.push(Promise.all(batch))
      await Promise.race(batch)
      await pause(faults.below(10))
      const victim = faults.pick(replicas)
      const kind = faults.pick([
        'kills',
        'kills',
        'cuts',
        'cuts',
        ...(fleet === undefined ? [] : ['kills of the coordinator']),
      ])
      note(kind)
      if (kind === 'kills') await victim.kill()
      else if (kind === 'cuts') faults.pick(victim.relays).cutAll()
      else await fleet?.kill(1).then(() => fleet.start(1))
      // Otherwise the next fault may hit the recovery from this one.
      if (faults.chance(0.5)) await requests.at(-1)
    }
    await Promise.all(requests)
    for (const request of results.keys()) await callUntilAnswered(request)

    expect(results.filter(({ size }) => size !== 1)).toEqual([])
    const bookings = results.map(([txid], id) => ({ id, txid }))
    for (const { query, resource } of observers) {
      await expect.poll(() => resource.inDoubt.list()).toEqual([])
      expect(await query('SELECT id, txid FROM bookings ORDER BY id')).toEqual(bookings)
    }
    const hidden = results.length - (counts['first results'] ?? 0)
    const drivers = databases.map(({ driver }) => driver).join(' and ')
    console.info(
      `${mode}, ${drivers}: ${results.length} requests, ${hidden} committed without an answer, ${JSON.stringify(counts)}`,
    )
  },
)
