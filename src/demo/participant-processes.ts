import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ConcordatError } from '../base/index.ts'
import { packageFile } from '../base/package-files.ts'
import { CLUSTER, type Companies, type Endpoints } from './companies.ts'
import { PROGRAM } from './fleet.ts'
import { type ProcessPlan, ServerProcess, type StorePlan, storeProcess } from './local-fleet/index.ts'
import { type WaitContext, waitFor } from './wait-for.ts'

const CARDS_PROGRAM = fileURLToPath(packageFile('bin/demo/cards.js'))
const TICKETS_PROGRAM = fileURLToPath(packageFile('bin/demo/tickets.js'))
const INSURANCE_PROGRAM = fileURLToPath(packageFile('bin/demo/insurance.js'))

export const ACCOUNTS = 2_000

/** Every fiftieth account has none, so that some bookings fail. */
export function hasMoney(account: number): boolean {
  return account % 50 !== 0
}

const RICH = 1_000_000_000
/** Concurrent writes while the accounts are created; far below the store's limit. */
const PUTS = 200

/** The money at the start. At the end balances, payments and premiums must add up to it. */
export const MONEY = accounts().reduce((sum, [, balance]) => sum + BigInt(balance), 0n)

/**
 * The companies that are not databases: payments in a key-value store, tickets from a service over HTTP, insurance from
 * a service that connects to the coordinators itself.
 */
export class ParticipantProcesses {
  readonly processes: readonly ServerProcess[]
  /** A description of each company in one line. */
  readonly described: readonly string[]

  /** Starts the processes. */
  constructor(directory: string, endpoints: Endpoints, ticketsSecret: string, onUnexpectedEnd: (line: string) => void) {
    const plans = [
      cardsPlan(directory, endpoints),
      ticketsPlan(directory, endpoints, ticketsSecret),
      ...insurancePlans(directory, endpoints),
    ]
    this.processes = [
      storeProcess({ directory, config: paymentsConfig(endpoints), program: [PROGRAM], onUnexpectedEnd }),
      ...plans.map((plan) => new ServerProcess({ ...plan, onUnexpectedEnd })),
    ]
    for (const process of this.processes) process.start()
    this.described = [
      `payments  key-value store on port ${endpoints.payments.split(':')[1]}, and cards on port ${portOf(endpoints.cards.url)} for sagas`,
      `tickets   service over HTTP on port ${portOf(endpoints.tickets.url)}`,
      `insurance two instances of a service, on ports ${endpoints.insurance.urls.map(portOf).join(' and ')}`,
    ]
  }

  /** Waits until all companies answer, and creates the accounts. */
  async fill({ payments, endpoints }: Companies, context: WaitContext): Promise<void> {
    const ready = (name: string, ask: () => Promise<unknown>): Promise<void> =>
      waitFor({ ...context, what: `${name} to answer`, missing: () => unanswered(ask) })
    await ready('payments', () => payments.get('balance/1'))
    await ready('cards', () => fetch(endpoints.cards.url))
    await ready('tickets', () => fetch(`${endpoints.tickets.url}/in-doubt`))
    for (const url of endpoints.insurance.urls) await ready('insurance', () => fetch(`${url}/in-doubt`))
    const all = accounts()
    for (let from = 0; from < all.length; from += PUTS) {
      await Promise.all(all.slice(from, from + PUTS).map(([id, balance]) => payments.put(`balance/${id}`, balance)))
    }
  }

  /** Stops them with SIGTERM, and kills those that do not end in time. */
  async stop(): Promise<void> {
    await Promise.all(this.processes.map((process) => process.stop()))
  }
}

function paymentsConfig({ payments, coordinators }: Endpoints): StorePlan['config'] {
  const rules = [{ kind: 'notBelowZero', prefix: 'balance/' }]
  return { cluster: CLUSTER, name: 'payments', listen: payments, coordinators, rules }
}

function cardsPlan(directory: string, { cards }: Endpoints): ProcessPlan {
  const env = { ...process.env, CARDS_DATABASE: cards.database, CARDS_PORT: portOf(cards.url) }
  return { name: 'cards', args: [CARDS_PROGRAM], env, logFile: join(homeIn(directory, 'cards'), 'log') }
}

function ticketsPlan(directory: string, { tickets }: Endpoints, secret: string): ProcessPlan {
  const home = homeIn(directory, 'tickets')
  const env = {
    ...process.env,
    TICKETS_DATABASE: tickets.database,
    TICKETS_JOURNAL: join(home, 'journal'),
    TICKETS_PORT: portOf(tickets.url),
    TICKETS_SECRET: secret,
  }
  return { name: 'tickets', args: [TICKETS_PROGRAM], env, logFile: join(home, 'log') }
}

function insurancePlans(directory: string, { insurance, coordinators }: Endpoints): readonly ProcessPlan[] {
  return insurance.urls.map((url, index) => {
    const name = `insurance ${index + 1}`
    const env = {
      ...process.env,
      INSURANCE_DATABASE: insurance.database,
      INSURANCE_COORDINATORS: coordinators.join(','),
      INSURANCE_PORT: portOf(url),
    }
    return { name, args: [INSURANCE_PROGRAM], env, logFile: join(homeIn(directory, name), 'log') }
  })
}

function homeIn(directory: string, name: string): string {
  const home = join(directory, name.replace(' ', '-'))
  mkdirSync(home)
  return home
}

function portOf(url: string): string {
  return new URL(url).port
}

function accounts(): readonly (readonly [id: number, balance: number])[] {
  return Array.from({ length: ACCOUNTS }, (_, index) => [index + 1, hasMoney(index + 1) ? RICH : 0])
}

/** Undefined as soon as it answers, otherwise why it does not. */
async function unanswered(ask: () => Promise<unknown>): Promise<string | undefined> {
  try {
    await ask()
    return undefined
  } catch (error) {
    return error instanceof ConcordatError ? error.code : 'no answer yet'
  }
}
