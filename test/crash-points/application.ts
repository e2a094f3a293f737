import { randomBytes } from 'node:crypto'
import { makeTxid } from '../../src/base/index.ts'
import { Concordat, OutcomeUnknownError, service, type Transaction } from '../../src/client/index.ts'
import { kv } from '../../src/databases/kv/index.ts'
import { armFromEnvironment } from '../../src/operator/cli/serve/armed-failpoint.ts'
import { ACCOUNTS, openBanks } from '../support/banks.support.ts'
import { pause } from '../support/waiting.support.ts'
import type { Booking } from './joined-service.ts'
import { loseAnswers } from './lost-answers.ts'
import { type Deed, type News, type Order, type Places, SECRET } from './messages.ts'

const places = JSON.parse(process.argv[2] ?? '') as Places
// The libraries never look at the environment: this program arms itself.
armFromEnvironment(process.env, () => {}, loseAnswers(places.banks))

/** One waits for a decision while another does its work. */
const WORKERS = 2
const TIMEOUT_MS = 2_500
const CALL_MS = 1_000

const banks = openBanks(places.banks)
const ledger = kv({ name: 'ledger', address: places.ledger, timeoutMs: 2_000 })
const concordat = new Concordat({
  coordinators: places.coordinators,
  secret: SECRET,
  name: 'application',
  closeTimeoutMs: 500,
})
const MOVING: readonly Deed[] = ['transfer', 'joined', 'purse']
const ALL = [...banks.map(({ name }) => name), 'ledger', 'seats', 'savings']

let deeds: readonly Deed[] = []
let sequence = 0
let working = 0

function tell(news: News): void {
  // When the stage is gone the channel breaks before `disconnect` says so.
  process.send?.(news, undefined, undefined, () => {})
}

/** At the bank `south`, by way of the service in front of it. */
async function bookAtDesk(tx: Transaction, booking: Booking): Promise<void> {
  const answer = await tx.fetch(places.desk, {
    method: 'POST',
    body: JSON.stringify(booking),
    signal: AbortSignal.timeout(CALL_MS),
  })
  if (!answer.ok) throw new Error(await answer.text())
}

async function call(tx: Transaction, name: string, url: string, body: string): Promise<void> {
  const branch = await tx.enlist(service(name))
  const headers = { ...branch.headers(), 'content-type': 'application/json' }
  const signal = AbortSignal.timeout(CALL_MS)
  const answer = await fetch(url, { method: 'POST', headers, body, signal })
  if (!answer.ok) throw new Error(await answer.text())
}

/** A part in every participant. Each transaction has accounts of its own for a while: none waits for rows. */
async function everywhere(tx: Transaction, deed: Deed, turn: number): Promise<void> {
  const account = turn % ACCOUNTS
  const amount = MOVING.includes(deed) ? (turn % 9) + 1 : 0
  for (const [index, bank] of banks.entries()) {
    const delta = [-amount, amount, 0][index] ?? 0
    if (deed === 'joined' && bank.name === 'south') await bookAtDesk(tx, { account, delta })
    else await bank.book(tx, tx.txid, account, delta)
  }
  const branch = await tx.enlist(ledger)
  await branch.add(`account/${account}`, deed === 'violated' ? -1_000_000_000 : amount)
  await branch.add(`account/${(account + 1) % ACCOUNTS}`, -amount)
  await branch.put(`booked/${tx.txid}`, 1)
  const instance = places.seats[turn % places.seats.length]!
  const isBroken = (service: number): boolean => deed === 'broken' && turn % 2 === service
  const seat = isBroken(0) ? '' : String(turn)
  await call(tx, 'seats', instance, deed === 'refused' ? 'taken' : seat)
  if (deed === 'purse') await call(tx, 'purse', places.purse[turn % 2]!, JSON.stringify({ amount }))
  await call(tx, 'savings', `${places.savings}/credit`, JSON.stringify({ amount: isBroken(1) ? 'none' : amount }))
}

async function work(tx: Transaction, deed: Deed, turn: number): Promise<void> {
  if (deed === 'lone') return banks[turn % banks.length]!.book(tx, tx.txid, turn % ACCOUNTS, 0)
  if (deed === 'loneStore') return (await tx.enlist(ledger)).put(`booked/${tx.txid}`, 1)
  await everywhere(tx, deed, turn)
  if (deed === 'thrown') throw new Error('the application has changed its mind')
}

function placesOf(deed: Deed, turn: number): readonly string[] {
  if (deed === 'lone') return [banks[turn % banks.length]!.name]
  if (deed === 'loneStore') return ['ledger']
  return deed === 'purse' ? [...ALL, 'purse'] : ALL
}

async function act(deed: Deed): Promise<void> {
  const turn = ++sequence
  if (deed === 'ask') return void (await concordat.outcome(makeTxid(Date.now(), randomBytes(10))))
  let txid = ''
  try {
    await concordat.transaction({ timeoutMs: TIMEOUT_MS }, async (tx) => {
      txid = tx.txid
      tell({ kind: 'begun', txid, deed, at: placesOf(deed, turn) })
      await work(tx, deed, turn)
    })
    tell({ kind: 'told', txid, told: 'committed', why: '' })
  } catch (error) {
    const told = error instanceof OutcomeUnknownError ? 'unknown' : 'aborted'
    tell({ kind: 'told', txid, told, why: String(error) })
    // Whatever is down comes back in a moment.
    if (deed === 'transfer') await pause(20)
  }
}

async function worker(): Promise<void> {
  working++
  while (deeds.length > 0) {
    await act(deeds[sequence % deeds.length]!).catch(() => {})
    await pause(2)
  }
  if (--working === 0) tell({ kind: 'resting' })
}

process.on('disconnect', () => process.exit(1))
process.on('message', (order: Order) => {
  deeds = order.kind === 'work' ? order.deeds : []
  if (working > 0) return
  if (deeds.length === 0) tell({ kind: 'resting' })
  else for (let i = 0; i < WORKERS; i++) void worker()
})
tell({ kind: 'ready' })
