import { awake, type Clock, InvalidOptionsError, option, systemClock } from '../../base/index.ts'
import { awaitEager, type Concordat } from '../../client/index.ts'
import { detached, type Send } from '../../databases/sql/index.ts'
import { assertOutsideTransaction, checkConcordat, type JoinOptions, listLimit } from '../sql-tables/index.ts'
import { MessageValueError } from './errors.ts'
import { newMessageId, newPublisherId, sentAtMs } from './ids.ts'
import { checkText, type Message, toWaiting, type WaitingMessage } from './message.ts'
import { MissingPublisher } from './missing-publisher.ts'
import { checkOutboxOptions, DEFAULT_OUTBOX_TABLE, type OutboxOptions } from './outbox-options.ts'
import { OutboxWriter } from './outbox-writer.ts'
import { Ownership } from './ownership.ts'
import type { Publish } from './publishing/delivery.ts'
import { otherBranches } from './publishing/other-branches.ts'
import { Publisher } from './publishing/publisher.ts'
import { OutboxTable } from './storage/outbox-table.ts'

export interface ListMessagesOptions {
  /** Default 100, at most 1,000. */
  readonly limit?: number
  /** List the messages that are set aside instead of the pending ones. */
  readonly setAside?: boolean
}

export interface OutboxCounts {
  readonly pending: number
  readonly setAside: number
  /** How long ago the oldest pending message was sent; 0 if there is none. */
  readonly oldestMs: number
}

/**
 * A transactional outbox: a message is published if and only if its transaction commits. See docs/guides/messages.md.
 *
 * @throws InvalidOptionsError, UnsafeCallError
 * @example
 * import { outbox } from 'concordat/messages'
 * import { sendToBroker } from './broker.js'
 *
 * const events = outbox(concordat, { database: flights, name: 'trips', create: true, publish: (messages) => sendToBroker(messages) })
 * await events.start()
 * await concordat.transaction(async () => {
 *   await flights.query('insert into seats values ($1, $2)', [7, 'Ann'])
 *   await events.send({ topic: 'seats', key: 'Ann', value: { seat: 7 } })
 * })
 */
export function outbox(concordat: Concordat, options: OutboxOptions): Outbox {
  checkConcordat(concordat)
  return new Outbox(concordat, options)
}

/** Dependencies that tests replace. */
interface OutboxSeams {
  readonly clock?: Clock
  readonly Table?: typeof OutboxTable
  readonly newId?: () => string
}

/** Stores an application's messages until they are published to its broker. */
export class Outbox {
  readonly #table: OutboxTable
  readonly #create: boolean
  readonly #clock: Clock
  readonly #newId: () => string
  readonly #check: Publish['check']
  readonly #writer: OutboxWriter
  readonly #ownership: Ownership
  readonly #missingPublisher: MissingPublisher
  /** Watches the default table, which may still hold messages from before the outbox had a name. */
  readonly #leftBehind: MissingPublisher | undefined
  readonly #publisher: Publisher | undefined

  constructor(concordat: Concordat, options: OutboxOptions, seams: OutboxSeams = {}) {
    const { clock = systemClock, Table = OutboxTable, newId = newMessageId } = seams
    const settings = checkOutboxOptions(options)
    const { database, create, publish, waitFor, logger, isTableNamed } = settings
    const table = new Table(concordat, database, settings.table)
    table.allowCreate(create)
    this.#table = table
    this.#create = create
    this.#clock = clock
    this.#newId = newId
    this.#check = publish?.check
    this.#ownership = new Ownership(table, settings)
    const remedy = 'call start() of an outbox with the option publish, in this process or in another one'
    this.#missingPublisher = new MissingPublisher({ table, name: settings.table, remedy, clock, logger })
    if (isTableNamed) {
      const unnamed = new Table(concordat, database, DEFAULT_OUTBOX_TABLE)
      const remedy = `if this outbox stored them before it had a name, set its option table to '${DEFAULT_OUTBOX_TABLE}'`
      this.#leftBehind = new MissingPublisher({ table: unnamed, name: DEFAULT_OUTBOX_TABLE, remedy, clock, logger })
    }
    this.#writer = new OutboxWriter({
      table,
      database,
      verify: isTableNamed ? undefined : (send) => this.#ownership.verify(send),
      onInserted: () => this.#missingPublisher.watch(),
      onCommitted: (completeTxid) => {
        this.#missingPublisher.watch()
        if (completeTxid !== undefined) this.#publisher?.complete(completeTxid)
        this.#publisher?.poll()
      },
    })
    if (publish === undefined) return
    const branches = otherBranches(concordat, waitFor)
    this.#publisher = new Publisher({
      table,
      // The publisher runs in `outside()`, but only the application's own permits anything.
      publish: (messages) => detached(async () => awaitEager('publish', publish(messages))),
      branches,
      clock,
      logger,
      id: (seams.newId ?? newPublisherId)(),
    })
  }

  /** Statements that create the tables, for a migration. */
  get schema(): string {
    return this.#table.schema
  }

  /**
   * Stores a message in the current transaction, or in the ORM transaction given as `options.transaction`. The message
   * is published only after all branches of that transaction have committed. In `outside()` it is committed
   * immediately. Anywhere else the call is refused.
   *
   * @returns the message's id, which consumers can use to detect duplicates
   * @throws MessageValueError, MessageTablesError, UnsafeCallError
   */
  async send(message: Message, options?: JoinOptions): Promise<string> {
    const row = this.#toWaiting(message)
    await this.#writer.store('send', [row], options)
    return row.id
  }

  /**
   * Like calling `send` for each message in order, but with batched statements. Stores all of the messages or none.
   *
   * @returns their ids
   * @throws MessageValueError, MessageTablesError, UnsafeCallError
   */
  async sendAll(messages: readonly Message[], options?: JoinOptions): Promise<string[]> {
    if (!Array.isArray(messages))
      throw new MessageValueError('sendAll() takes a list of messages; give a single one to send()')
    const rows = Array.from(messages, (message) => this.#toWaiting(message))
    if (rows.length > 0) await this.#writer.store('sendAll', rows, options)
    return rows.map(({ id }) => id)
  }

  /**
   * Starts publishing messages from this process, including those sent by other processes. One process publishes at a
   * time; when it dies, another takes over.
   *
   * @throws InvalidOptionsError without `publish`; MessageTablesError
   */
  async start(): Promise<void> {
    if (this.#publisher === undefined)
      throw new InvalidOptionsError('publish', 'set in a process that calls start()', undefined)
    await this.#table.open(this.#create)
    await this.#table.runPlain((send) => this.#table.assertVisible(send))
    await this.#ownership.claim()
    this.#missingPublisher.stop()
    this.#leftBehind?.watch()
    this.#publisher.start()
  }

  /** Lists the pending messages, or those that are set aside, oldest first. */
  async list({ limit = 100, setAside = false }: ListMessagesOptions = {}): Promise<readonly WaitingMessage[]> {
    const isSetAside = option.flag(setAside, 'setAside')
    await this.#table.open(this.#create)
    const most = listLimit(limit)
    const rows = await this.#look((send) => this.#table.waiting(send, { limit: most, isSetAside }))
    return rows.map(({ message }) => message)
  }

  /** Counts the messages of all processes, for metrics. @throws MessageTablesError, or the error of the database */
  async counts(): Promise<OutboxCounts> {
    const table = this.#table
    await table.open(this.#create)
    return this.#look(async (send) => {
      const [oldest] = await table.heads(send, { limit: 1 })
      const sentMs = oldest && sentAtMs(oldest.id)
      return {
        ...(await table.count(send)),
        oldestMs: sentMs === undefined ? 0 : Math.max(0, this.#clock.wallMs() - sentMs),
      }
    })
  }

  /**
   * Keeps a message in the table, but does not publish it until `putBack`. Later messages with its key overtake it.
   *
   * @returns false if no message has this id
   */
  async setAside(id: string): Promise<boolean> {
    await assertOutsideTransaction('setAside')
    return this.#change(id, (send) => this.#table.marks.setAside(send, id).then(() => true))
  }

  /**
   * Requeues a message that was set aside. It is published before the pending messages of its key, but after those that
   * were published in the meantime.
   *
   * @returns false when no message with this id is set aside
   */
  async putBack(id: string): Promise<boolean> {
    await assertOutsideTransaction('putBack')
    return this.#change(id, (send) => this.#table.marks.putBack(send, id))
  }

  /** Permanently deletes a message, whether pending or set aside. @returns false if no message has this id */
  async delete(id: string): Promise<boolean> {
    await assertOutsideTransaction('delete')
    return this.#change(id, async (send, number) => (await this.#table.remove(send, [{ number, id }])) === 1)
  }

  #toWaiting(message: Message): WaitingMessage {
    const row = toWaiting(this.#newId(), message)
    this.#check?.(row)
    return row
  }

  /** Reads outside of a transaction, where InnoDB locks no rows at any isolation level. */
  #look<T>(work: (send: Send) => Promise<T>): Promise<T> {
    return this.#table.runPlain(this.#table.visibly(work))
  }

  async #change(id: string, change: (send: Send, number: number) => Promise<boolean>): Promise<boolean> {
    checkText('the id of a message', id, 100)
    await this.#table.open(this.#create)
    const number = await this.#look((send) => this.#table.numberOf(send, id))
    if (number === undefined) return false
    const isChanged = await this.#table.runOnce((send) => change(send, number))
    this.#publisher?.refresh()
    return isChanged
  }

  /**
   * Waits for the batch in flight, then releases the lease so that another process takes over immediately. Call it
   * before `concordat.close()`.
   */
  async close(): Promise<void> {
    this.#missingPublisher.stop()
    this.#leftBehind?.stop()
    const publisher = this.#publisher
    if (publisher !== undefined) await awake(this.#clock, () => publisher.close())
  }
}
