import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import type { RealVictim } from '../../lab/sim/crash-points/processes.ts'
import { freeAddresses, startAll } from '../../lab/support/fleet/processes.ts'
import { parseGid } from '../../src/base/index.ts'
import {
  askLeader,
  type LeaderQuestionName,
  type LeaderQuestions,
  type NodeStatus,
} from '../../src/coordinator/admin-api/index.ts'
import { type KeyValueStore, kv } from '../../src/databases/kv/index.ts'
import { type Coordinators, type ServerProcess, storeStatus } from '../../src/demo/local-fleet/index.ts'
import type { OpenBranchView } from '../../src/participant/index.ts'
import { PurseStore } from '../participants/purse.support.ts'
import { ACCOUNTS, Banks } from '../support/banks.support.ts'
import { until } from '../support/waiting.support.ts'
import { Applications } from './applications.ts'
import { type Addresses, type Cast, makeCast, makeFleet, storeOf } from './cast.ts'
import type { News } from './messages.ts'
import { Orders } from './orders.ts'

const COORDINATORS = 3
const ASK = { timeoutMs: 2_000 }
const BALANCE = 1_000_000

/** Real databases, coordinators, participants and an application, which live through all rows. */
export class CrashPointProcesses {
  readonly banks: Banks
  readonly orders: Orders
  readonly cast: Cast
  readonly applications: Applications
  readonly ledger: KeyValueStore
  readonly purse: PurseStore
  readonly #directory: string
  readonly #fleet: Coordinators
  readonly #at: Addresses
  /** Told of every transaction. */
  onNews: (news: News) => void = () => {}

  private constructor(directory: string, at: Addresses, banks: Banks) {
    this.#directory = directory
    this.#at = at
    this.banks = banks
    this.orders = new Orders(join(directory, 'orders'))
    this.#fleet = makeFleet(directory, at, banks, this.orders)
    this.cast = makeCast(directory, this.#fleet, at, banks, this.orders)
    this.ledger = kv({ name: 'ledger', address: at.ledger, timeoutMs: 5_000 })
    this.purse = new PurseStore(banks.urls.south)
    const places = {
      coordinators: at.coordinators,
      banks: banks.urls,
      ledger: at.ledger,
      seats: at.seats.map((address) => `http://${address}`),
      savings: `http://${at.savings}`,
      desk: `http://${at.desk}`,
      purse: at.purse.map((address) => `http://${address}`),
    }
    this.applications = new Applications(places, this.orders.environmentOf('application'), (news) => this.onNews(news))
  }

  /** @param directory where data and logs go; it is empty */
  static async start(directory: string): Promise<CrashPointProcesses> {
    const banks = await Banks.start()
    // Behind the databases, which take any port that is free.
    const addresses = await freeAddresses(7 + COORDINATORS)
    const [ledger = '', savings = '', desk = ''] = addresses.splice(0, 3)
    const [seats, purse] = [addresses.splice(0, 2), addresses.splice(0, 2)]
    const at = { ledger, savings, desk, seats, purse, coordinators: addresses }
    const stage = new CrashPointProcesses(directory, at, banks)
    try {
      await stage.purse.make()
      await stage.whole()
      for (let account = 0; account < ACCOUNTS; account++) await stage.ledger.put(`account/${account}`, BALANCE)
      return stage
    } catch (error) {
      await stage.stop()
      throw error
    }
  }

  get addresses(): readonly string[] {
    return this.#at.coordinators
  }

  /** Starts whatever does not run, and waits until all of it serves. */
  async whole(): Promise<void> {
    await Promise.all([startAll(this.#processes), this.applications.start()])
    await this.#fleet.led()
    await until('both instances of seats are connected', async () => {
      const seats = (await this.status())?.participants?.find(({ name }) => name === 'seats')?.instances ?? 0
      return seats >= this.#at.seats.length
    })
  }

  /** The coordinator that leads, if one does. */
  leader(): Promise<ServerProcess | undefined> {
    return this.#fleet.leaderProcess()
  }

  /** The leader's own view, if one leads. */
  status(): Promise<NodeStatus | undefined> {
    return this.#fleet.leader()
  }

  /** An operator's question. */
  ask<M extends LeaderQuestionName>(
    question: LeaderQuestions[M]['question'] & { readonly method: M },
  ): Promise<LeaderQuestions[M]['answer']> {
    return askLeader<M>(this.addresses, question, ASK)
  }

  /** Why not everything has ended; none when it has. @param away is not asked */
  async unsettled(away?: ServerProcess): Promise<readonly string[]> {
    const { service, httpService, joinedService } = this.cast
    const looks: Readonly<Record<string, () => Promise<readonly unknown[]>>> = {
      'prepared in databases': () => this.banks.prepared(),
      'open at the leader': () => this.ask({ method: 'list', state: 'open', limit: 50 }),
      'open at ledger': () => this.#openInLedger(),
      'odd in the purse': () => this.purse.odd(),
      ...Object.fromEntries(
        [...this.#at.seats, this.#at.savings, this.#at.desk]
          .filter((_, index) => [...service, ...httpService, ...joinedService][index] !== away)
          .map((address) => [`open at the service ${address}`, () => openAt(address)]),
      ),
    }
    const found = await Promise.all(
      Object.entries(looks).map(async ([what, look]) => {
        const open = await look().catch((error: Error) => [error.message])
        return open.length === 0 ? [] : [`${what}: ${JSON.stringify(open).slice(0, 300)}`]
      }),
    )
    return found.flat()
  }

  /** Which work of a transaction became real, by the participants' names. */
  async booked(): Promise<ReadonlyMap<string, ReadonlySet<string>>> {
    const marks = new Map<string, ReadonlySet<string>>()
    await Promise.all(this.banks.banks.map(async (bank) => void marks.set(bank.name, new Set(await bank.transfers()))))
    marks.set('ledger', new Set((await this.#entries('booked/')).map(([key]) => key)))
    marks.set('purse', new Set(await this.purse.booked()))
    for (const name of ['seats', 'savings'] as const) {
      const gids = readdirSync(join(storeOf(this.#directory, name), 'booked'))
      marks.set(name, new Set(gids.map((gid) => parseGid(gid)?.txid ?? gid)))
    }
    return marks
  }

  /** Money that is missing anywhere, or too much. */
  async surplus(): Promise<number> {
    const inLedger = (await this.#entries('account/')).reduce((sum, [, value]) => sum + Number(value), 0)
    const inPurse = (await this.purse.gain()) - (await this.purse.turnover())
    return (await this.banks.total()) - this.banks.totalAtStart + inLedger - ACCOUNTS * BALANCE + inPurse
  }

  /** The name of the process with this pid; undefined: none of ours. */
  named(victim: RealVictim, pid: number): ServerProcess | undefined {
    return victim === 'application' ? undefined : this.cast[victim].find((each) => each.pid === pid)
  }

  async stop(): Promise<void> {
    await Promise.all([this.applications.stop(), ...this.#processes.map((each) => each.kill())])
    await Promise.all([this.ledger.close(), this.purse.close()])
    await this.banks.close()
  }

  get #processes(): readonly ServerProcess[] {
    return Object.values(this.cast).flat()
  }

  async #openInLedger(): Promise<readonly unknown[]> {
    const { open, transactions, inDoubt } = await storeStatus(this.#at.ledger)
    return open + transactions === 0 ? inDoubt : [`${open} at work, ${transactions} with locks`, ...inDoubt]
  }

  async #entries(prefix: string): Promise<readonly (readonly [key: string, value: unknown])[]> {
    const found: [string, unknown][] = []
    for (let from: string | undefined = prefix; from !== undefined;) {
      const page = await this.ledger.scan({ prefix, from })
      for (const { key, value } of page.entries) found.push([key.slice(prefix.length), value])
      from = page.next
    }
    return found
  }
}

/** Without those that never voted: another instance has dropped their work, and this one hears of it some seconds later. */
async function openAt(address: string): Promise<readonly unknown[]> {
  const answer = await fetch(`http://${address}/open`, { signal: AbortSignal.timeout(2_000) })
  return ((await answer.json()) as readonly OpenBranchView[]).filter(({ state }) => state !== 'joined')
}
