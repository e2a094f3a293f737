import { silentLogger, sleep } from '../../../src/base/index.ts'
import { currentTransaction } from '../../../src/client/index.ts'
import { Inbox } from '../../../src/workflows/messages/inbox.ts'
import type { WaitingMessage } from '../../../src/workflows/messages/message.ts'
import { Outbox } from '../../../src/workflows/messages/outbox.ts'
import type { Process } from '../kernel/process.ts'
import { ApplicationWorld, insist, type SimApplication } from '../sql-tables/world.ts'
import { simTables } from './tables.ts'

const ORDERS = ['1', '2', '3']

export type ShopPoint = 'published' | 'billing' | 'billed'

/** Two simulated applications. Each sale works in two databases and sends a message, whose consumer writes a bill. */
export class ShopWorld extends ApplicationWorld {
  onPoint: (point: ShopPoint, process: Process) => Promise<void> | void = () => {}
  /** How many deliveries the inbox dropped. */
  dropped = 0
  /**
   * Whether a message that the broker always rejects precedes the sales, with their key. An operator sets it aside
   * after some time.
   */
  hasRejectedMessage = false
  /** The messages that the broker accepted. It redelivers each one every second until a consumer acknowledges it. */
  readonly #queue: (WaitingMessage & { dueMs: number })[] = []
  #lastNumber = 0

  constructor(seed: number) {
    super({ seed })
    for (const table of ['outbox', 'key', 'lease', 'inbox']) this.databases[0]!.store.createTable(table, 'key')
    for (const table of ['sales', 'bills']) this.databases[1]!.store.createTable(table)
  }

  protected async run(application: SimApplication): Promise<void> {
    const { process, concordat, resources } = application
    const [database, other] = resources
    const { SimOutbox, SimInbox } = simTables(
      application,
      () => this.world.nowMs,
      () => ++this.#lastNumber,
    )
    const publish = async (messages: readonly WaitingMessage[]): Promise<void> => {
      const sales = this.databases[1]!.store.committedRows('sales').map(({ order }) => order)
      if (messages.some(({ topic, body }) => topic === 'sales' && !sales.includes(body)))
        this.world.fail('atomicity', 'a message left before its sale')
      if (messages.some(({ topic }) => topic === 'missing')) throw new Error('there is no such queue')
      await sleep(process.clock, process.random.below(50))
      this.#queue.push(...messages.map((message) => ({ ...message, dueMs: 0 })))
      await this.onPoint('published', process)
    }
    const seams = { clock: process.clock, Table: SimOutbox, newId: () => `id ${++this.#lastNumber}` }
    const events = new Outbox(concordat, { database, name: 'shop', publish, logger: silentLogger }, seams)
    const inbox = new Inbox(concordat, { database, name: 'shop' }, SimInbox)
    const note = async (table: string, order: string): Promise<void> =>
      (await currentTransaction()!.enlist(other)).insert(table, { order })
    await events.start()
    void this.#consume(process, ({ id, body }) =>
      inbox.once(id, () => note('bills', body).then(() => this.onPoint('billing', process))),
    )
    if (this.hasRejectedMessage) {
      await insist(process, () => inbox.once('rejected', () => events.send({ topic: 'missing', key: 'ann', value: 0 })))
      void sleep(process.clock, 5_000).then(() => insist(process, () => this.#setRejectedAside(events)))
    }
    for (const order of ORDERS) {
      const sell = () =>
        events.send({ topic: 'sales', key: 'ann', value: Number(order) }).then(() => note('sales', order))
      await insist(process, () => inbox.once(order, sell))
    }
  }

  async #setRejectedAside(events: Outbox): Promise<void> {
    const hasLeft = this.#queue.length > 0
    const rejected = (await events.list()).find(({ topic }) => topic === 'missing')
    if (rejected === undefined) return
    if (hasLeft) this.world.fail('atomicity', 'a message overtook a rejected one with its key')
    await events.setAside(rejected.id)
  }

  async #consume(process: Process, bill: (message: WaitingMessage) => Promise<boolean>): Promise<void> {
    for (;;) {
      await sleep(process.clock, 100)
      const message = this.#queue.find(({ dueMs }) => dueMs <= this.world.nowMs)
      if (message === undefined) continue
      message.dueMs = this.world.nowMs + 1_000
      if (!(await insist(process, () => bill(message)))) this.dropped += 1
      await this.onPoint('billed', process)
      if (process.alive) message.dueMs = Number.POSITIVE_INFINITY
    }
  }

  protected unfinished(): string | undefined {
    return this.problems()[0]
  }

  protected problems(): readonly string[] {
    const ordersIn = (table: string) =>
      this.databases[1]!.store.committedRows(table)
        .map(({ order }) => order)
        .sort()
    // In the order of their first arrivals. A message of an aborted attempt would have an id of its own.
    const messages = [...new Map(this.#queue.map(({ id, body }) => [id, body])).values()]
    return Object.entries({ sales: ordersIn('sales'), messages, bills: ordersIn('bills') })
      .filter(([, orders]) => orders.join() !== ORDERS.join())
      .map(([what, orders]) => `the ${what} are [${orders}]`)
  }
}
