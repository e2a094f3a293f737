import { randomUUID } from 'node:crypto'
import { awake, type Clock, option, systemClock } from '../base/index.ts'
import {
  type Concordat,
  commitLast,
  consoleLogger,
  currentTransaction,
  InvalidOptionsError,
  type Logger,
} from '../client/index.ts'
import { ambientTransaction, type Resource } from '../resources/index.ts'
import { checkConcordat, databaseOption, tableOptions } from '../tables/index.ts'
import { afterCommits } from './after-commits.ts'
import { MessageValueError } from './errors.ts'
import { checkText, type Message, toWaiting, type WaitingMessage } from './message.ts'
import { OutboxTable } from './outbox-table.ts'
import { type Publish, Publisher } from './publisher.ts'

export interface OutboxOptions {
  /** The database that keeps messages until they are published, as `postgres()` or `mysql()` returns it. */
  // biome-ignore lint/suspicious/noExplicitAny: the session is the driver's own
  readonly database: Resource<any>
  /** Gives messages to your broker. Needed in processes that call `start()`. */
  readonly publish?: Publish
  /** The other databases of your transactions. No message leaves before they have committed, even after a crash, or while one is down. */
  // biome-ignore lint/suspicious/noExplicitAny: the session is the driver's own
  readonly waitFor?: readonly Resource<any>[]
  /** Create missing tables. Default false: create them in a migration (see `schema`). */
  readonly create?: boolean
  /** The name of the first table, with or without a schema. The others begin with it. Default `concordat_outbox`. */
  readonly table?: string
  /** Gets failures that are tried again. Default: warnings on stderr. */
  readonly logger?: Logger
}

const databases = option.rule<readonly Resource<unknown>[]>(
  'a list of databases, as postgres() or mysql() returns them',
  (list) => Array.isArray(list) && list.every((each) => each?.inDoubt !== undefined),
)
const checkOptions = option.object({
  database: databaseOption,
  publish: option.optional(option.callback<Publish>()),
  waitFor: option.withDefault(databases, []),
  ...tableOptions('concordat_outbox'),
  logger: option.withDefault(option.passedOn<Logger>(), consoleLogger),
} satisfies option.ChecksOf<OutboxOptions>)
const LISTED_MAX = 1_000

/**
 * Messages that leave if their transaction commits, and only then. See docs/messages.md.
 *
 * @throws InvalidOptionsError
 * @example
 * const events = outbox(concordat, { database: flights, create: true, publish: (messages) => giveToBroker(messages) })
 * await events.start()
 * await concordat.transaction(async () => {
 *   await takeSeat(trip)
 *   await events.send({ topic: 'trips', key: trip.guest, value: trip })
 * })
 */
export function outbox(concordat: Concordat, options: OutboxOptions): Outbox {
  checkConcordat(concordat)
  return new Outbox(concordat, options)
}

/** What tests replace. */
interface OutboxSeams {
  readonly clock?: Clock
  readonly Table?: typeof OutboxTable
  readonly newId?: () => string
}

/** The messages of an application that wait for its broker. */
export class Outbox {
  readonly #database: Resource<unknown>
  readonly #table: OutboxTable
  readonly #create: boolean
  readonly #clock: Clock
  readonly #newId: () => string
  readonly #publisher: Publisher | undefined

  constructor(concordat: Concordat, options: OutboxOptions, seams: OutboxSeams = {}) {
    const { clock = systemClock, Table = OutboxTable, newId = randomUUID } = seams
    const { database, create, table, publish, waitFor, logger } = checkOptions(options)
    this.#database = database
    this.#create = create
    this.#clock = clock
    this.#newId = newId
    this.#table = new Table(concordat, database, table)
    if (publish === undefined) return
    this.#publisher = new Publisher({
      table: this.#table,
      publish: afterCommits(waitFor, clock, publish),
      clock,
      logger,
      id: newId(),
    })
  }

  /** Statements that create the tables, for a migration. */
  get schema(): string {
    return this.#table.schema
  }

  /**
   * Stores a message in the running transaction. It is published only if that commits, after the other databases (for crashes see
   * `waitFor`). Outside of a transaction it is stored at once.
   *
   * @returns the message's id: your broker's consumers can tell by it that a message came twice
   * @throws MessageValueError, MessageTablesError
   */
  async send(message: Message): Promise<string> {
    const row = toWaiting(this.#newId(), message)
    await this.#store([row])
    return row.id
  }

  /**
   * Like `send` for each message, in this order, but with one statement for many. Stores all of them or none.
   *
   * @returns their ids
   * @throws MessageValueError, MessageTablesError
   */
  async sendAll(messages: readonly Message[]): Promise<string[]> {
    if (!Array.isArray(messages))
      throw new MessageValueError('sendAll() takes a list of messages; give a single one to send()')
    const rows = Array.from(messages, (message) => toWaiting(this.#newId(), message))
    if (rows.length > 0) await this.#store(rows)
    return rows.map(({ id }) => id)
  }

  async #store(rows: readonly WaitingMessage[]): Promise<void> {
    // Counted from here on: a transaction must not commit without a message because this call was not awaited.
    const done = ambientTransaction()?.started(this.#database.name)
    try {
      await this.#table.open(this.#create)
      const tx = currentTransaction()
      if (tx === undefined) {
        await this.#table.runOnce((send) => this.#table.add(send, rows))
        this.#publisher?.look()
      } else {
        await this.#table.add(this.#table.plainly, rows)
        commitLast(tx, this.#database, () => this.#publisher?.look())
      }
    } finally {
      done?.()
    }
  }

  /**
   * From now on this process publishes messages, also those of other processes. One process does it at a time; when it dies, another one
   * goes on.
   *
   * @throws InvalidOptionsError without `publish`; MessageTablesError
   */
  async start(): Promise<void> {
    if (this.#publisher === undefined)
      throw new InvalidOptionsError('publish', 'set in a process that starts', undefined)
    await this.#table.open(this.#create)
    this.#publisher.start()
  }

  /** The messages that wait to be published, the oldest first, at most `limit` (100). */
  async list({ limit = 100 }: { readonly limit?: number } = {}): Promise<readonly WaitingMessage[]> {
    await this.#table.open(this.#create)
    const most = Math.max(1, Math.min(LISTED_MAX, Math.floor(limit)))
    const rows = await this.#table.run((send) => this.#table.waiting(send, most))
    return rows.map(({ message }) => message)
  }

  /** Deletes a message that its broker will never take, so that those behind it can leave. @returns false when there is none with this id */
  async delete(id: string): Promise<boolean> {
    checkText('the id of a message', id, 100)
    await this.#table.open(this.#create)
    const number = await this.#table.run((send) => this.#table.numberOf(send, id))
    if (number === undefined) return false
    const isDeleted = (await this.#table.runOnce((send) => this.#table.remove(send, [number]))) === 1
    this.#publisher?.look()
    return isDeleted
  }

  /** Lets the batch under way end. Another process goes on at once. Call it before `concordat.close()`. */
  async close(): Promise<void> {
    const publisher = this.#publisher
    if (publisher !== undefined) await awake(this.#clock, () => publisher.close())
  }
}
