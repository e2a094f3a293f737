import { consoleLogger, InvalidOptionsError, type Logger, option, systemClock } from '../../base/index.ts'
import { awaitEager, type Concordat } from '../../client/index.ts'
import type { Resource, Send } from '../../databases/sql/index.ts'
import { databaseOption, tableOptions } from '../../databases/sql/index.ts'
import {
  assertOutsideTransaction,
  checkConcordat,
  isOutcomeUnknown,
  type JoinOptions,
  Retention,
  retentionOption,
} from '../sql-tables/index.ts'
import { InboxSweep } from './inbox-sweep.ts'
import { InboxTable } from './inbox-table.ts'
import { checkText } from './message.ts'

export interface InboxOptions {
  /** The database that the message handlers write to, as returned by `postgres()` or `mysql()`. */
  // biome-ignore lint/suspicious/noExplicitAny: the session is the driver's own
  readonly database: Resource<any>
  /** The name of the consumer. Each consumer processes a message independently of the others. */
  readonly name: string
  /** Create missing tables. Default false: create them in a migration (see `schema`). */
  readonly create?: boolean
  /**
   * The name of the main table, optionally schema-qualified. It is the prefix of the other table's name. Default
   * `concordat_inbox`.
   */
  readonly table?: string
  /**
   * Deletes ids in the background once they are older than this. A message that arrives again after that is processed
   * again. Default: ids are kept.
   */
  readonly keepMs?: number
  /** Receives failures of the background clean-up. Default: warnings on stderr. */
  readonly logger?: Logger
}

const checkOptions = option.object({
  database: databaseOption,
  name: option.passedOn(),
  ...tableOptions('concordat_inbox'),
  keepMs: retentionOption,
  logger: option.logger(consoleLogger),
} satisfies option.ChecksOf<InboxOptions>)
const ATTEMPTS = 5

/**
 * Processes each message once, however often it is delivered. See docs/guides/messages.md.
 *
 * @throws InvalidOptionsError, MessageValueError
 * @example
 * import { inbox } from 'concordat/messages'
 *
 * const bookings = inbox(concordat, { database: flights, name: 'bookings', create: true })
 *
 * async function onMessage(id: string, seat: number, guest: string): Promise<void> {
 *   const book = () => flights.query('insert into seats values ($1, $2)', [seat, guest])
 *   await bookings.once(id, book)
 * }
 */
export function inbox(concordat: Concordat, options: InboxOptions): Inbox {
  checkConcordat(concordat)
  return new Inbox(concordat, options)
}

/** The messages that one consumer has processed. */
export class Inbox {
  readonly #concordat: Concordat
  readonly #table: InboxTable
  readonly #name: string
  readonly #create: boolean
  readonly #retention: Retention | undefined

  /** @param Table replaced in tests */
  constructor(concordat: Concordat, options: InboxOptions, Table = InboxTable) {
    const { database, create, table, keepMs, logger } = checkOptions(options)
    checkText('the name of an inbox', options.name, 100)
    this.#concordat = concordat
    this.#table = new Table(concordat, database, table)
    this.#table.allowCreate(create)
    this.#name = options.name
    this.#create = create
    if (keepMs === undefined) return
    const what = `the expired ids of the inbox "${this.#name}"`
    const deleteBatch = this.#expiring(keepMs)
    this.#retention = new Retention({ what, keepMs, deleteBatch, clock: systemClock, logger })
  }

  /** Statements that create the tables, for a migration. */
  get schema(): string {
    return this.#table.schema
  }

  /**
   * Runs `work` in a transaction that also records the message's id, so both commit or neither does. Uses the caller's
   * transaction if there is one, and otherwise its own. Blocks while another process is handling the same message.
   * Acknowledge the message to your broker afterwards.
   *
   * @param id the message's id, identical on every delivery: a string of up to 200 characters
   * @returns false if the message was already processed
   * @throws any error of `transaction()`. The id is then not recorded, and the message must be redelivered. An
   * enclosing Concordat transaction can only abort; a transaction passed in `options` is rolled back to the start of
   * this call
   */
  async once(id: string, work: () => unknown, options?: JoinOptions): Promise<boolean> {
    checkText('the id of a message', id, 200)
    if (typeof work !== 'function') throw new InvalidOptionsError('work', 'a function, such as () => bill()', work)
    const take = async (send: Send): Promise<boolean> => {
      this.#retention?.start()
      if (!(await this.#table.add(send, this.#name, id))) return false
      await awaitEager('the work of once()', work())
      return true
    }
    const alone = (): Promise<boolean> => this.#inOwnTransaction(take)
    return this.#table.join({ name: 'once', options, joined: take, alone, runsApplicationCode: true })
  }

  /**
   * Deletes the ids of messages that were processed before a time, in small batches. A message that arrives again after
   * that is processed again.
   *
   * @returns the number of deleted ids
   */
  async deleteBefore(before: Date): Promise<number> {
    await assertOutsideTransaction('deleteBefore')
    const beforeMs = before instanceof Date ? before.getTime() : Number.NaN
    if (Number.isNaN(beforeMs)) throw new InvalidOptionsError('before', 'a valid Date', before)
    await this.#table.open(this.#create)
    const sweep = new InboxSweep(this.#table, this.#name, beforeMs)
    while (!sweep.isDone) await sweep.step()
    return sweep.deleted
  }

  /** Stops the clean-up of `keepMs`. Call it before you close the pool. */
  async close(): Promise<void> {
    await this.#retention?.stop()
  }

  async #inOwnTransaction(take: (send: Send) => Promise<boolean>): Promise<boolean> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#concordat.transaction({ attempts: ATTEMPTS }, () => take(this.#table.plainly))
      } catch (error) {
        // If the transaction did commit, the next attempt finds the id.
        if (!isOutcomeUnknown(error) || attempt >= ATTEMPTS) throw error
      }
    }
  }

  #expiring(keepMs: number): () => Promise<boolean> {
    let sweep: InboxSweep | undefined
    return async () => {
      if (sweep === undefined || sweep.isDone) {
        const nowMs = await this.#table.runPlain((send) => this.#table.nowMs(send))
        sweep = new InboxSweep(this.#table, this.#name, nowMs - keepMs)
      }
      await sweep.step()
      return !sweep.isDone
    }
  }
}
