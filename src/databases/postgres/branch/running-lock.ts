import { hash } from 'node:crypto'
import type { Txid } from '../../../base/index.ts'
import { classify, POSTGRES_SYNTAX, type Query, type StatementChecks, type StatementQueue } from '../../sql/index.ts'
import { asOneString, type DriverSession, type OwnStatement } from '../driver.ts'
import type { Opening } from './opening.ts'

/** They may have to precede the transaction's snapshot, which the query for the lock would take. */
const BEFORE_SNAPSHOT = /^(?:set|reset|show|lock)$/

/** See `BeginOptions.showsRunning`. The lock precedes the first query or savepoint, and shares the round trip of a deferred BEGIN. */
export class RunningLock implements StatementChecks {
  readonly #held: DriverSession<unknown>
  readonly #opening: Opening | undefined
  readonly #others: StatementChecks | undefined
  /** Until it has been sent, or added to the opening. */
  #statement: OwnStatement | undefined
  #sending: Promise<void> | undefined

  constructor(txid: Txid, held: DriverSession<unknown>, opening: Opening | undefined, others?: StatementChecks) {
    this.#held = held
    this.#opening = opening
    this.#others = others
    this.#statement = { text: 'SELECT pg_try_advisory_xact_lock_shared($1::int, $2::int)', values: keyOf(txid) }
  }

  before(queue: StatementQueue, text?: string): Promise<void> | undefined {
    const statements = this.#statement && text !== undefined ? classify(text, POSTGRES_SYNTAX).statements : []
    if (statements.some(({ verb }) => !BEFORE_SNAPSHOT.test(verb))) this.#take(queue)
    const others = () => this.#others?.before(queue, text)
    return this.#sending?.then(others) ?? others()
  }

  after(queue: StatementQueue, commands: readonly string[], text: string | undefined): Promise<void> | undefined {
    return this.#others?.after(queue, commands, text)
  }

  /** See `BranchSession.beginNow`. It is no statement of the queue, so the branch still counts as unused. */
  takeNow(queue: StatementQueue): Promise<void> | undefined {
    const [opening, { pipeline }] = [this.#opening, this.#held]
    this.#take(queue)
    if (opening?.isSent === false && pipeline !== undefined && !queue.isBusy)
      this.#await(
        queue,
        opening.send(() => pipeline.run([{ text: 'SELECT' }]), true),
      )
    return this.#sending
  }

  #take(queue: StatementQueue): void {
    const statement = this.#statement
    this.#statement = undefined
    if (statement === undefined) return
    if (this.#opening?.isSent === false) this.#opening.add(statement)
    else this.#await(queue, this.#held.run(asOneString([statement])))
  }

  #await(queue: StatementQueue, reply: unknown): void {
    this.#sending = Promise.try(async () => void (await reply)).finally(() => (this.#sending = undefined))
    this.#sending.catch((error) => queue.work.poison(error))
  }
}

/** Takes no lock itself. That of a prepared branch has no pid. */
export async function isLockHeld(query: Query, txid: Txid): Promise<boolean> {
  const [row] = await query(`SELECT has_function_privilege('pg_catalog.pg_lock_status()', 'execute') AS may`)
  const key = `(classid, objid, objsubid) = (${keyOf(txid).join(', ')}, 2)`
  const locks = `SELECT 1 FROM pg_catalog.pg_lock_status() WHERE locktype = 'advisory' AND ${key} AND pid IS NOT NULL`
  return row?.may === true && (await query(locks)).length > 0
}

function keyOf(txid: Txid): readonly string[] {
  const digest = hash('sha256', txid, 'buffer')
  return [0, 4].map((offset) => String(digest.readUInt32BE(offset) >>> 1))
}
