import { createReadStream } from 'node:fs'
import { createInterface } from 'node:readline'
import { type Companies, type Databases, type HotelsPool, openPostgres } from './companies.ts'
import { plural } from './format.ts'
import { listPrepared } from './in-doubt-monitor.ts'
import { MONEY } from './participant-processes.ts'

/** What the databases of all companies contain at the end. */
export interface Audit {
  /** How many bookings each company has. */
  readonly booked: Readonly<
    Record<'seats' | 'rooms', number> & Partial<Record<'payments' | 'tickets' | 'policies', number>>
  >
  /** P1: all companies have the same bookings. */
  readonly atomic: boolean
  /** Null with a deciding database, where no company keeps money. */
  readonly moneyConserved: boolean | null
  /** Prepared branches that are left in any company. */
  readonly inDoubtAfter: number
  /** Outcomes that a client received and that the companies contradict. */
  readonly contradictions: number
  /** Sagas that have neither completed nor been compensated. */
  readonly openSagas: number
  /** Bookings whose outcome was reported to the client as unknown, and that were committed or aborted. */
  readonly unknownCommitted: number
  readonly unknownAborted: number
  /** Descriptions of the first violations that were found. */
  readonly findings: readonly string[]
}

/** A row that a company wrote for a booking. */
interface Booked {
  readonly booking: string
}

interface Insured extends Booked {
  readonly premium: number
}

/**
 * Reads the bookings of all companies, and compares them with each other and with the outcomes that the clients
 * received.
 */
export async function audit(companies: Companies | Databases, outcomesFile: string): Promise<Audit> {
  const findings: string[] = []
  const [seats, rooms, others] = await Promise.all([
    bookingsIn(companies.flights, 'select taken_by as booking from seats where taken_by is not null'),
    bookingsInHotels(companies.hotels),
    'endpoints' in companies ? readOtherCompanies(companies) : undefined,
  ])
  const bookings = { seats, rooms, ...others?.bookings }
  const atomic = sameBookings(bookings, findings)
  const outcomes = await compareOutcomes(outcomesFile, seats, findings)
  const moneyConserved = others === undefined ? null : others.money === MONEY
  if (moneyConserved === false)
    findings.push(`the sum of all accounts was ${MONEY} at the start and is ${others?.money} now`)
  const openSagas = await countOpenSagas(companies.flights)
  if (openSagas > 0) findings.push(`neither completed nor compensated: ${plural(openSagas, 'saga')}`)
  const prepared = await listPrepared(companies)
  if (prepared.length > 0) findings.push(`still prepared: ${prepared.slice(0, 5).join(', ')}`)
  return {
    booked: Object.fromEntries(Object.entries(bookings).map(([name, { size }]) => [name, size])) as Audit['booked'],
    atomic,
    moneyConserved,
    inDoubtAfter: prepared.length,
    openSagas,
    ...outcomes,
    findings: findings.slice(0, 10),
  }
}

/** The bookings of the companies that need a fleet, and all money that they have. */
async function readOtherCompanies(
  companies: Companies,
): Promise<{ readonly bookings: Readonly<Record<string, ReadonlySet<string>>>; readonly money: bigint }> {
  const { cards, tickets: ticketing, insurance } = companies.endpoints
  const [paid, balances, charged, tickets, insured] = await Promise.all([
    amounts(companies, 'paid/'),
    amounts(companies, 'balance/'),
    readIn<Booked>(cards.database, "select booking from charges where state = 'charged'"),
    readIn<Booked>(ticketing.database, "select booking from tickets where state = 'issued'"),
    readIn<Insured>(insurance.database, 'select booking, premium from policies'),
  ])
  // A trip is paid from an account or, if it is a saga, with a card. A booking with two payments is a violation.
  const byCard = new Set(charged.map(({ booking }) => booking))
  const payments = uniqueBookings([...charged, ...Array.from(paid.keys(), (booking) => ({ booking }))])
  const premiums = insured.filter(({ booking }) => !byCard.has(booking)).map(({ premium }) => BigInt(premium))
  return {
    bookings: { payments, tickets: uniqueBookings(tickets), policies: uniqueBookings(insured) },
    money: sum(paid.values()) + sum(premiums) + sum(balances.values()),
  }
}

async function bookingsIn(pool: Companies['flights'], sql: string): Promise<Set<string>> {
  const { rows } = await pool.query<Booked>(sql)
  return uniqueBookings(rows)
}

async function countOpenSagas(flights: Companies['flights']): Promise<number> {
  const sql = "select count(*)::int as open from concordat_saga where state not in ('done', 'compensated')"
  return (await flights.query<{ open: number }>(sql)).rows[0]!.open
}

async function bookingsInHotels(hotels: HotelsPool): Promise<Set<string>> {
  const sql = 'select taken_by as booking from rooms where taken_by is not null'
  if (hotels.kind === 'postgres') return await bookingsIn(hotels.pool, sql)
  const [rows] = await hotels.pool.query(sql)
  return uniqueBookings(rows as Booked[])
}

/** Reads the database of a service, which only the service and this audit use. */
async function readIn<Row extends Booked>(database: string, sql: string): Promise<readonly Row[]> {
  const pool = openPostgres(database, 1)
  try {
    return (await pool.query<Row>(sql)).rows
  } finally {
    await pool.end()
  }
}

/** The numbers below a prefix of the key-value store, by the rest of their keys. */
async function amounts({ payments }: Companies, prefix: string): Promise<Map<string, bigint>> {
  const found = new Map<string, bigint>()
  for (let from: string | undefined; ;) {
    const page = await payments.scan({ prefix, ...(from !== undefined && { from }) })
    for (const { key, value } of page.entries) found.set(key.slice(prefix.length), BigInt(value as number))
    if (page.next === undefined) return found
    from = page.next
  }
}

function sum(amounts: Iterable<bigint>): bigint {
  let total = 0n
  for (const amount of amounts) total += amount
  return total
}

function uniqueBookings(rows: readonly Booked[]): Set<string> {
  const bookings = new Set<string>()
  // A booking with two seats or two policies must not look like a correct one.
  for (const { booking } of rows) bookings.add(bookings.has(booking) ? `${booking} (twice)` : booking)
  return bookings
}

function sameBookings(sets: Readonly<Record<string, ReadonlySet<string>>>, findings: string[]): boolean {
  const all = new Set(Object.values(sets).flatMap((set) => [...set]))
  let same = true
  for (const booking of all) {
    const missing = Object.keys(sets).filter((name) => !sets[name]!.has(booking))
    if (missing.length === 0) continue
    same = false
    findings.push(`${booking} is missing in ${missing.join(' and ')}`)
  }
  return same
}

async function compareOutcomes(
  outcomesFile: string,
  committed: ReadonlySet<string>,
  findings: string[],
): Promise<Pick<Audit, 'contradictions' | 'unknownCommitted' | 'unknownAborted'>> {
  const counts = { contradictions: 0, unknownCommitted: 0, unknownAborted: 0 }
  for await (const line of createInterface({ input: createReadStream(outcomesFile) })) {
    const [booking = '', outcome = ''] = line.split(' ')
    const isCommitted = committed.has(booking)
    if (outcome === 'unknown') {
      if (isCommitted) counts.unknownCommitted++
      else counts.unknownAborted++
    } else if (isCommitted !== (outcome === 'committed')) {
      counts.contradictions++
      findings.push(
        `the application saw ${booking} as ${outcome}, but the databases say ${isCommitted ? 'committed' : 'not committed'}`,
      )
    }
  }
  return counts
}
