import type * as concordatModule from '../../src/exports/concordat.ts'
import type * as postgresModule from '../../src/exports/postgres.ts'
import { ACCOUNTS_PER_CALLER, debit, driveAccounts, openPool } from '../lib/accounts.ts'
import { drive, type Stretch } from '../lib/samples.ts'
import { type Build, exported } from './build.ts'

export interface CallerOptions {
  readonly build: Build
  readonly database: string
  readonly sessions: number
  /** The URL of each service, by its name. */
  readonly services: Readonly<Record<string, string>>
}

type Checkout = (account: number) => Promise<void>

/** A load process: an application that debits an account, and then calls one service after the other. */
export async function open(options: CallerOptions) {
  const checkout = options.build.isPlain ? plainCheckout(options) : await joinedCheckout(options)
  let failure: unknown
  return {
    run: (callers: number, seconds: number): Promise<Stretch> => driveAccounts(callers, seconds, checkout),
    /** Resolves when every caller has made a checkout, and goes on until the process ends. Each replica has its own accounts. */
    async begin(callers: number, replica: number): Promise<void> {
      let made = 0
      const once = (caller: number): Promise<void> =>
        checkout((replica * callers + caller) * ACCOUNTS_PER_CALLER + (++made % ACCOUNTS_PER_CALLER))
      await Promise.all(Array.from({ length: callers }, (_, caller) => once(caller)))
      drive(callers, Number.POSITIVE_INFINITY, once).catch((error: unknown) => {
        failure = error
      })
    },
    /** @throws the error of a checkout that has failed since `begin` */
    async check(): Promise<void> {
      if (failure !== undefined) throw failure
    },
  }
}

function plainCheckout({ database, sessions, services }: CallerOptions): Checkout {
  const pool = openPool(database, sessions)
  return async (account) => {
    await pool.query(debit(account))
    await callAll(globalThis, services, account)
  }
}

async function joinedCheckout({ build, database, sessions, services }: CallerOptions): Promise<Checkout> {
  const { Concordat, service } = await exported<typeof concordatModule>(build, 'concordat')
  const { postgres } = await exported<typeof postgresModule>(build, 'postgres')
  const orders = postgres(openPool(database, sessions), { name: 'orders' })
  const remote = () => Object.entries(services).map(([name, url]) => service(name, { url: `${url}/concordat` }))
  const { folder: _, isPlain: __, fleet, ...secret } = build
  const concordat = new Concordat({
    ...(fleet ?? { decideIn: orders, resources: [orders, ...remote()], create: true }),
    ...secret,
  })
  return (account) =>
    concordat.transaction(async (tx) => {
      await orders.query(debit(account))
      await callAll(tx, services, account)
    })
}

async function callAll(
  sender: Pick<concordatModule.Transaction, 'fetch'>,
  services: CallerOptions['services'],
  account: number,
): Promise<void> {
  for (const url of Object.values(services)) {
    const response = await sender.fetch(`${url}/${account}`, { method: 'POST' })
    const text = await response.text()
    if (!response.ok) throw new Error(`the service answered ${response.status}: ${text}`)
  }
}
