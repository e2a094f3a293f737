import { createPool, type Pool as MysqlPool } from 'mysql2/promise'
import pg from 'pg'
import { type KeyValueStore, kv } from '../databases/kv/index.ts'
import { freePorts } from './local-databases/index.ts'

/** The name of the demo's fleet. */
export const CLUSTER = 'demo'

/** Where decisions are kept: in three coordinators, or in the database of flights. */
export type DecideIn = 'fleet' | 'database'

/** The addresses of everything that a trip needs. */
export interface Endpoints {
  /** `host:port` each. */
  readonly coordinators: readonly string[]
  /** The coordinators' HTTP gateways. Only with one does a coordinator record what the console shows. */
  readonly consoles: readonly string[]
  /** A PostgreSQL. */
  readonly flights: string
  readonly hotels: { readonly kind: 'mysql' | 'postgres'; readonly url: string }
  /** A key-value store, `host:port`. */
  readonly payments: string
  /** A service that takes part in no transaction, and its database, which only the service and the audit use. */
  readonly cards: { readonly url: string; readonly database: string }
  /** A service over HTTP, and its database. */
  readonly tickets: { readonly url: string; readonly database: string }
  /** The instances of a service that connects to the coordinators itself, and their shared database. */
  readonly insurance: { readonly urls: readonly string[]; readonly database: string }
}

/** The addresses of the databases. The other participants get ports of their own. */
export interface DatabaseEndpoints extends Pick<Endpoints, 'flights' | 'hotels'> {
  /** The databases of the services. */
  readonly cardsDatabase: string
  readonly ticketsDatabase: string
  readonly insuranceDatabase: string
}

/** Chooses ports for the participants that are not databases. */
export async function chooseEndpoints(given: DatabaseEndpoints): Promise<Endpoints> {
  const { cardsDatabase, ticketsDatabase, insuranceDatabase, ...databases } = given
  const [payments, cards, tickets, first, second, ...others] = await freePorts(11)
  return {
    ...databases,
    coordinators: others.slice(0, 3).map((port) => `127.0.0.1:${port}`),
    consoles: others.slice(3).map((port) => `127.0.0.1:${port}`),
    payments: `127.0.0.1:${payments}`,
    cards: { url: `http://127.0.0.1:${cards}`, database: cardsDatabase },
    tickets: { url: `http://127.0.0.1:${tickets}`, database: ticketsDatabase },
    insurance: { urls: [first, second].map((port) => `http://127.0.0.1:${port}`), database: insuranceDatabase },
  }
}

/** The two kinds of database that can contain `hotels`. */
export type HotelsPool =
  { readonly kind: 'mysql'; readonly pool: MysqlPool } | { readonly kind: 'postgres'; readonly pool: pg.Pool }

/** The clients of the two companies that are databases. With a deciding database there are no others. */
export interface Databases {
  readonly flights: pg.Pool
  readonly hotels: HotelsPool
}

/** The clients of all companies: two databases, a key-value store, and two services. */
export interface Companies extends Databases {
  readonly payments: KeyValueStore
  readonly endpoints: Endpoints
}

/** Creates the clients of all companies. Nothing connects before its first use. */
export function openCompanies(endpoints: Endpoints, connectionsMax: number): Companies {
  return {
    ...openDatabases(endpoints, connectionsMax),
    payments: kv({ name: 'payments', address: endpoints.payments, cluster: CLUSTER }),
    endpoints,
  }
}

export function openDatabases(
  { flights, hotels }: Pick<Endpoints, 'flights' | 'hotels'>,
  connectionsMax: number,
): Databases {
  return { flights: openPostgres(flights, connectionsMax), hotels: openHotels(hotels, connectionsMax) }
}

/** A pool that survives when idle connections break. */
export function openPostgres(url: string, connectionsMax: number): pg.Pool {
  const pool = new pg.Pool({ connectionString: url, max: connectionsMax })
  // A broken idle connection is replaced at the next use. Without a listener the error would end the process.
  pool.on('error', () => {})
  return pool
}

export function openHotels({ kind, url }: Endpoints['hotels'], connectionsMax: number): HotelsPool {
  return kind === 'mysql'
    ? { kind, pool: createPool({ uri: url, connectionLimit: connectionsMax }) }
    : { kind, pool: openPostgres(url, connectionsMax) }
}
