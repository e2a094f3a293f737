import { Concordat, service, type Transaction } from '../client/index.ts'
import { mysql } from '../databases/mysql/index.ts'
import { postgres } from '../databases/postgres/index.ts'
import type { Resource } from '../databases/sql/index.ts'
import { Refused, type Sagas, sagas } from '../workflows/saga/index.ts'
import { Bank } from './auditor/bank.ts'
import type { Companies, Databases, HotelsPool } from './companies.ts'
import { hasMoney } from './participant-processes.ts'
import { RoundRobinClient } from './round-robin-client.ts'

/** One booking. `booking` is unique, and all companies store it, so the audit joins by it. */
export interface Trip {
  readonly booking: string
  readonly seat: number
  readonly room: number
  readonly account: number
  readonly price: number
  /** The price of the insurance, in addition to the trip's price. */
  readonly premium: number
}

type Book = (trip: Trip) => Promise<unknown>

/** Two ways to book a trip with all companies. */
export interface Bookings {
  /** In one transaction. */
  readonly atOnce: Book
  /** In steps. A payment is then a call to a card company, which takes part in no transaction. */
  readonly inSteps: Book
  readonly sagas: Sagas
  readonly bank: Bank
}

/**
 * Books trips: a seat, a room, a payment, a ticket and an insurance, all or nothing. A user of Concordat writes this
 * function; everything else in this folder runs and checks the demo.
 */
export function bookings(concordat: Concordat, companies: Companies): Bookings {
  const { flights, hotels, takeSeat, freeSeat, takeRoom, freeRoom } = seatsAndRooms(companies)
  const { payments, endpoints } = companies
  const cards = new CardCompany(endpoints.cards)
  const issueTicket = caller('tickets', [endpoints.tickets.url])
  const insure = caller('insurance', endpoints.insurance.urls)

  const pay = async (tx: Transaction, { booking, account, price, premium }: Trip): Promise<void> => {
    const purse = await tx.enlist(payments)
    const left = await purse.add(`balance/${account}`, -(price + premium))
    if (left < 0) throw new Refused(`account ${account} is short of money`)
    await purse.put(`paid/${booking}`, price)
  }
  const writePapers = async (tx: Transaction, { booking, premium }: Trip): Promise<void> => {
    // The two companies are independent of each other.
    await Promise.all([issueTicket(tx, `/bookings/${booking}`), insure(tx, `/bookings/${booking}?premium=${premium}`)])
  }

  const trips = sagas(concordat, { name: 'demo', database: flights, create: true, logger: SILENT })
  const bookTrip = trips.define('book-trip', async (saga, trip: Trip) => {
    await saga.step('seat', (tx) => takeSeat(tx, trip), { compensate: (_, tx) => freeSeat(tx, trip) })
    await saga.step('room', (tx) => takeRoom(tx, trip), { compensate: (_, tx) => freeRoom(tx, trip) })
    await saga.call('pay', ({ key, signal }) => cards.charge(key, trip, signal), {
      compensate: (_, { key, signal }) => cards.refund(key, trip, signal),
    })
    await saga.step('papers', (tx) => writePapers(tx, trip))
  })

  return {
    atOnce: (trip) =>
      concordat.transaction({ timeoutMs: 15_000 }, async (tx) => {
        await takeSeat(tx, trip)
        await takeRoom(tx, trip)
        await pay(tx, trip)
        await writePapers(tx, trip)
      }),
    inSteps: (trip) => bookTrip.run(trip.booking, trip),
    sagas: trips,
    bank: new Bank(concordat, [flights, hotels]),
  }
}

/** Books a seat and a room without any coordinator: the database of flights keeps the decisions. */
export function databaseBookings(databases: Databases): Bookings & { readonly concordat: Concordat } {
  const { flights, hotels, takeSeat, freeSeat, takeRoom } = seatsAndRooms(databases)
  const concordat = new Concordat({ decideIn: flights, resources: [flights, hotels], create: true })

  const trips = sagas(concordat, { name: 'demo', database: flights, create: true, logger: SILENT })
  const bookTrip = trips.define('book-trip', async (saga, trip: Trip) => {
    await saga.step('seat', (tx) => takeSeat(tx, trip), { compensate: (_, tx) => freeSeat(tx, trip) })
    await saga.step('room', (tx) => takeRoom(tx, trip))
  })

  return {
    atOnce: (trip) =>
      concordat.transaction({ timeoutMs: 15_000 }, async (tx) => {
        await takeSeat(tx, trip)
        await takeRoom(tx, trip)
      }),
    inSteps: (trip) => bookTrip.run(trip.booking, trip),
    sagas: trips,
    bank: new Bank(concordat, [flights, hotels]),
    concordat,
  }
}

type Change = (tx: Transaction, trip: Trip) => Promise<unknown>

interface SeatsAndRooms extends Readonly<Record<'takeSeat' | 'freeSeat' | 'takeRoom' | 'freeRoom', Change>> {
  readonly flights: ReturnType<typeof postgres<Databases['flights']>>
  readonly hotels: Resource<unknown>
}

function seatsAndRooms(databases: Databases): SeatsAndRooms {
  const flights = postgres(databases.flights, { name: 'flights' })
  const [hotels, rooms] = roomsOf(databases.hotels)
  const takeSeat = async (tx: Transaction, { booking, seat }: Trip): Promise<void> => {
    const db = await tx.enlist(flights)
    const taken = await db.query('update seats set taken_by = $1 where id = $2 and taken_by is null', [booking, seat])
    if (taken.rowCount !== 1) throw new Refused(`seat ${seat} is taken`)
  }
  const freeSeat = async (tx: Transaction, { booking, seat }: Trip): Promise<void> => {
    const db = await tx.enlist(flights)
    await db.query('update seats set taken_by = null where id = $1 and taken_by = $2', [seat, booking])
  }
  const takeRoom = async (tx: Transaction, { booking, room }: Trip): Promise<void> => {
    if (!(await rooms(tx, 'taken_by = ? where id = ? and taken_by is null', booking, room))) {
      throw new Refused(`room ${room} is taken`)
    }
  }
  const freeRoom = (tx: Transaction, { booking, room }: Trip): Promise<boolean> =>
    rooms(tx, 'taken_by = null where taken_by = ? and id = ?', booking, room)
  return { flights, hotels, takeSeat, freeSeat, takeRoom, freeRoom }
}

/** Steps fail and are retried constantly here, because everything is killed. */
const SILENT = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }

/** Returns a function that calls a service in a transaction. */
function caller(name: string, urls: readonly string[]): (tx: Transaction, path: string) => Promise<void> {
  const company = service(name)
  const instances = new RoundRobinClient(urls)
  return async (tx, path) => {
    const branch = await tx.enlist(company)
    const answer = await instances.fetch(path, { method: 'PUT', headers: branch.headers(), signal: tx.signal })
    if (!answer.ok) throw new Error(`${name} refused: ${answer.status} ${await answer.text()}`)
  }
}

type ChangeRoom = (tx: Transaction, change: string, ...values: readonly (string | number)[]) => Promise<boolean>

/** Returns the database, and a function that changes one room. That resolves to false if no room matches. */
function roomsOf(hotels: HotelsPool): readonly [Resource<unknown>, ChangeRoom] {
  if (hotels.kind === 'postgres') {
    const resource = postgres(hotels.pool, { name: 'hotels' })
    const changeRoom: ChangeRoom = async (tx, change, ...values) => {
      let number = 0
      const numbered = change.replaceAll('?', () => `$${++number}`)
      return (await (await tx.enlist(resource)).query(`update rooms set ${numbered}`, [...values])).rowCount === 1
    }
    return [resource, changeRoom]
  }
  const resource = mysql(hotels.pool, { name: 'hotels' })
  const changeRoom: ChangeRoom = async (tx, change, ...values) => {
    const [changed] = await (await tx.enlist(resource)).query(`update rooms set ${change}`, [...values])
    return 'affectedRows' in changed && changed.affectedRows === 1
  }
  return [resource, changeRoom]
}

/** Who pays for which booking. */
interface Payment {
  readonly booking: string
  readonly account: number
}

/** Calls the card company, whose charges are not part of a transaction. */
export class CardCompany {
  readonly #url: string

  constructor({ url }: { readonly url: string }) {
    this.#url = url
  }

  /** @throws Refused when the card is declined */
  async charge(key: string, { booking, account }: Payment, signal: AbortSignal): Promise<void> {
    const declined = hasMoney(account) ? '' : '&declined'
    const { ok, status } = await this.#ask('PUT', key, `booking=${booking}${declined}`, signal)
    if (status === 402) throw new Refused(`the card of account ${account} was declined`)
    if (!ok) throw new Error(`the card company answered ${status}`)
  }

  async refund(key: string, { booking }: Payment, signal: AbortSignal): Promise<void> {
    const { ok, status } = await this.#ask('DELETE', key, `booking=${booking}`, signal)
    if (!ok) throw new Error(`the card company answered ${status}`)
  }

  #ask(method: string, key: string, query: string, signal: AbortSignal): Promise<Response> {
    return fetch(`${this.#url}/${encodeURIComponent(key)}?${query}`, { method, signal })
  }
}
