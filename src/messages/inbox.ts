import { option } from '../base/index.ts'
import { type Concordat, currentTransaction, InvalidOptionsError, isJoined, type Transaction } from '../client/index.ts'
import { ambientTransaction, type Resource } from '../resources/index.ts'
import {
  ApplicationTables,
  checkConcordat,
  columnsOf,
  databaseOption,
  type Frequent,
  frequent,
  insertNew,
  isOutcomeUnknown,
  nowOf,
  quoted,
  type Send,
  tableOptions,
} from '../tables/index.ts'
import { MessageTablesError } from './errors.ts'
import { checkText } from './message.ts'

export interface InboxOptions {
  /** The database in which the messages do their work, as `postgres()` or `mysql()` returns it. */
  // biome-ignore lint/suspicious/noExplicitAny: the session is the driver's own
  readonly database: Resource<any>
  /** The name of the consumer. Each consumer does its own work for a message. */
  readonly name: string
  /** Create missing tables. Default false: create them in a migration (see `schema`). */
  readonly create?: boolean
  /** The name of the first table, with or without a schema. The other one begins with it. Default `concordat_inbox`. */
  readonly table?: string
}

const checkOptions = option.object({
  database: databaseOption,
  name: option.passedOn(),
  ...tableOptions('concordat_inbox'),
} satisfies option.ChecksOf<InboxOptions>)
const VERSION = 1
const ATTEMPTS = 5

/**
 * Does the work of each message once, however often it arrives. See docs/messages.md.
 *
 * @throws InvalidOptionsError, MessageValueError
 * @example
 * const billing = inbox(concordat, { database: invoices, name: 'billing', create: true })
 * await billing.once(message.id, () => bill(JSON.parse(message.body)))
 */
export function inbox(concordat: Concordat, options: InboxOptions): Inbox {
  checkConcordat(concordat)
  return new Inbox(concordat, options)
}

/** The messages that one consumer has worked through. */
export class Inbox {
  readonly #concordat: Concordat
  readonly #database: Resource<unknown>
  readonly #table: InboxTable
  readonly #name: string
  readonly #create: boolean

  /** Tests may have their own table. */
  constructor(concordat: Concordat, options: InboxOptions, Table = InboxTable) {
    const { database, create, table } = checkOptions(options)
    checkText('the name of an inbox', options.name, 100)
    this.#concordat = concordat
    this.#database = database
    this.#table = new Table(concordat, database, table)
    this.#name = options.name
    this.#create = create
  }

  /** Statements that create the tables, for a migration. */
  get schema(): string {
    return this.#table.schema
  }

  /**
   * Runs `work` in a transaction that also notes the message's id, or in the one around this call. So the work is done and noted, or
   * neither. While another process works on the message, it waits for that one. Acknowledge the message to your broker afterwards.
   *
   * @param id the message's id, the same each time it arrives: a text of up to 200 characters
   * @returns false when the work was done before
   * @throws what `transaction()` throws. Then nothing is noted, a transaction around this call can only abort, and the message must be
   * delivered again
   */
  async once(id: string, work: () => unknown): Promise<boolean> {
    checkText('the id of a message', id, 200)
    if (typeof work !== 'function') throw new InvalidOptionsError('work', 'a function, such as () => bill()', work)
    await this.#table.open(this.#create)
    const take = async (): Promise<boolean> => {
      if (!(await this.#table.add(this.#table.plainly, this.#name, id))) return false
      await work()
      return true
    }
    const tx = currentTransaction()
    if (tx !== undefined) {
      // The transaction must not commit the note without the rest of the work because this call was not awaited.
      // A service that joined may answer within the work, which would count as not awaited.
      const done = isJoined(tx) ? undefined : ambientTransaction()?.started(this.#database.name)
      return take()
        .catch((error: unknown) => abortFor(tx, error))
        .finally(done)
    }
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#concordat.transaction({ attempts: ATTEMPTS }, take)
      } catch (error) {
        // If the lost answer was "committed", the next attempt finds the id.
        if (!isOutcomeUnknown(error) || attempt >= ATTEMPTS) throw error
      }
    }
  }

  /** Forgets messages that were worked through before a time. One that arrives again after that is worked through again. @returns how many */
  async deleteBefore(before: Date): Promise<number> {
    const beforeMs = before instanceof Date ? before.getTime() : Number.NaN
    if (Number.isNaN(beforeMs)) throw new InvalidOptionsError('before', 'a valid Date', before)
    await this.#table.open(this.#create)
    return this.#table.run((send) => this.#table.deleteBefore(send, this.#name, beforeMs))
  }
}

/** The caller may catch the error and commit. The message would then count as done, with half of its work. */
function abortFor(tx: Transaction, error: unknown): never {
  try {
    tx.abort(error)
  } catch {
    // The caller hears the error of its work.
  }
  throw error
}

export class InboxTable extends ApplicationTables {
  readonly #insert: Frequent
  readonly #delete: string

  constructor(concordat: Concordat, resource: Resource<unknown>, name: string) {
    const { kind } = resource
    const [table, meta] = [quoted(kind, name), quoted(kind, `${name}_meta`)]
    const { short, id, end } = columnsOf(kind)
    super(concordat, resource, {
      what: 'inbox',
      meta,
      version: VERSION,
      error: (message, options) => new MessageTablesError(message, options),
      schema: [
        `CREATE TABLE IF NOT EXISTS ${table} (
  consumer ${short} NOT NULL,
  id ${id} NOT NULL,
  done_ms bigint NOT NULL,
  PRIMARY KEY (consumer, id)
${end}`,
        `CREATE TABLE IF NOT EXISTS ${meta} (
  one smallint NOT NULL PRIMARY KEY,
  version integer NOT NULL
${end}`,
      ],
    })
    this.#insert = frequent(insertNew(kind, `${table} (consumer, id, done_ms)`, `VALUES (?, ?, ${nowOf(kind)})`))
    this.#delete = `DELETE FROM ${table} WHERE consumer = ? AND done_ms < `
  }

  /** @returns false when it is there */
  async add(send: Send, consumer: string, id: string): Promise<boolean> {
    return (await send(this.#insert, consumer, id)).count === 1
  }

  async deleteBefore(send: Send, consumer: string, beforeMs: number): Promise<number> {
    return (await send(`${this.#delete}${Math.floor(beforeMs)}`, consumer)).count
  }
}
