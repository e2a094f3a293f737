import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { RealVictim } from '../../lab/sim/crash-points/processes.ts'
import type { ServerConfigInput } from '../../src/coordinator/config/index.ts'
import { Coordinators, ServerProcess, type StorePlan, storeProcess } from '../../src/demo/local-fleet/index.ts'
import type { SavingsOrders } from '../http-services/savings-service.ts'
import type { ServiceOrders } from '../participants/booking-service.ts'
import type { PurseOrders } from '../participants/purse-service.ts'
import type { Banks } from '../support/banks.support.ts'
import { javascriptOf } from '../support/javascript.support.ts'
import { plainEnvironment, quickProgram, SMALL_LOG } from '../support/program.support.ts'
import type { JoinedServiceOrders } from './joined-service.ts'
import type { Orders } from './orders.ts'

export const CLUSTER = 'crashes'
const SECRET = 'what only savings and the coordinators know'
const SEATS_PROGRAM = fileURLToPath(new URL('../participants/booking-service.ts', import.meta.url))
const PURSE_PROGRAM = fileURLToPath(new URL('../participants/purse-service.ts', import.meta.url))
const DESK_PROGRAM = fileURLToPath(new URL('./joined-service.ts', import.meta.url))
const SAVINGS_PROGRAM = fileURLToPath(new URL('../http-services/savings-service.ts', import.meta.url))

/** Where each process listens. */
export interface Addresses {
  readonly coordinators: readonly string[]
  readonly ledger: string
  readonly seats: readonly string[]
  readonly savings: string
  readonly purse: readonly string[]
  readonly desk: string
}

/** All processes that are no databases and no applications, by what they are as victims. */
export type Cast = Readonly<Record<Exclude<RealVictim, 'application'>, readonly ServerProcess[]>>

/** The coordinators; none is started. */
export function makeFleet(directory: string, at: Addresses, banks: Banks, orders: Orders): Coordinators {
  return new Coordinators({
    directory,
    addresses: at.coordinators,
    config: { ...SMALL_LOG, ...fleetConfig(banks, at.savings) },
    program: quickProgram(),
    env: { ...plainEnvironment(), ...orders.environmentOf('coordinator') },
  })
}

/** Makes the others; none is started. */
export function makeCast(
  directory: string,
  { processes }: Coordinators,
  at: Addresses,
  banks: Banks,
  orders: Orders,
): Cast {
  const environmentOf = (victim: RealVictim) => ({ ...plainEnvironment(), ...orders.environmentOf(victim) })
  const make = (victim: RealVictim, name: string, source: string, given: object, address: string): ServerProcess =>
    new ServerProcess({
      name,
      args: [javascriptOf(source), JSON.stringify(given)],
      env: environmentOf(victim),
      logFile: join(home(directory, name), 'log'),
      ask: () => fetch(`http://${address}/open`, { signal: AbortSignal.timeout(1_000) }),
    })
  return {
    coordinator: processes,
    store: [storeProcess({ directory, config: storeConfig(at), program: quickProgram(), env: environmentOf('store') })],
    service: at.seats.map((address, index) => {
      const name = `seats-${index + 1}`
      const given: ServiceOrders = {
        name: 'seats',
        instance: name,
        coordinators: at.coordinators,
        clusterId: CLUSTER,
        journal: join(home(directory, name), 'journal'),
        store: storeOf(directory, 'seats'),
        port: portOf(address),
      }
      return make('service', name, SEATS_PROGRAM, given, address)
    }),
    httpService: [make('httpService', 'savings', SAVINGS_PROGRAM, savingsOrders(directory, at.savings), at.savings)],
    sqlService: at.purse.map((address, index) => {
      const name = `purse-${index + 1}`
      const port = portOf(address)
      const { coordinators } = at
      const given: PurseOrders = {
        name: 'purse',
        coordinators,
        clusterId: CLUSTER,
        database: banks.urls.south,
        sign: 1,
        port,
      }
      return make('sqlService', name, PURSE_PROGRAM, given, address)
    }),
    joinedService: [make('joinedService', 'desk', DESK_PROGRAM, deskOrders(at, banks), at.desk)],
  }
}

/** Everything that happens now and then happens often here: snapshots, forgetting, looking for branches left behind. */
function fleetConfig(banks: Banks, savings: string): Partial<ServerConfigInput> {
  return {
    cluster: CLUSTER,
    resources: banks.configured,
    participants: [
      { name: 'ledger' },
      { name: 'seats' },
      { name: 'purse' },
      { name: 'savings', url: `http://${savings}/concordat`, secret: SECRET, timeoutMs: 1_000 },
    ],
    snapshots: { entries: 60, bytes: 1_048_576, tailEntries: 10, tailBytes: 4_096 },
    transactions: { keepMs: 1_000, keepCount: 1 },
    resolver: { scanMs: 300, graceMs: 300 },
  }
}

function storeConfig({ ledger, coordinators }: Addresses): StorePlan['config'] {
  const rules = [{ kind: 'notBelowZero', prefix: 'account/' }]
  const limits = { checkpointBytes: 65_536, lockTimeoutMs: 2_000 }
  // Longer than any transaction takes to end, and short enough that a row sees outcomes go.
  return { cluster: CLUSTER, name: 'ledger', listen: ledger, coordinators, rules, limits, keepMs: 10_000 }
}

function savingsOrders(directory: string, address: string): SavingsOrders {
  const store = storeOf(directory, 'savings')
  return { clusterId: CLUSTER, port: portOf(address), secret: SECRET, journal: join(store, 'journal'), store }
}

function deskOrders({ coordinators, desk }: Addresses, { urls }: Banks): JoinedServiceOrders {
  return { clusterId: CLUSTER, port: portOf(desk), coordinators, banks: urls }
}

function home(directory: string, name: string): string {
  const made = join(directory, name)
  mkdirSync(made, { recursive: true })
  return made
}

/** Where a service keeps what it has set aside, and what became real. */
export function storeOf(directory: string, service: 'seats' | 'savings'): string {
  const store = home(directory, service)
  for (const folder of ['aside', 'booked']) mkdirSync(join(store, folder), { recursive: true })
  return store
}

function portOf(address: string): number {
  return Number(address.split(':')[1])
}
