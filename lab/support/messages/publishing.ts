import { onTestFinished, vi } from 'vitest'
import { silentLogger } from '../../../src/base/index.ts'
import type { WaitingMessage } from '../../../src/workflows/messages/message.ts'
import { Publisher } from '../../../src/workflows/messages/publishing/publisher.ts'
import type { RowHead, Selection, WaitingRow } from '../../../src/workflows/messages/storage/rows.ts'
import { VirtualClock } from '../base/virtual-clock.ts'

interface Stored {
  readonly topic?: string
  readonly key?: string | undefined
  readonly body?: string
  readonly txid?: string
}

/** A publisher over a table in memory, in virtual time. The id of each message is its number. */
export class Publishing {
  readonly clock = new VirtualClock()
  /** The ids of each call of `publish`. */
  readonly batches: number[][] = []
  readonly accepted: number[] = []
  readonly warnings: string[] = []
  readonly meta = { lease: vi.fn(async () => true), leave: vi.fn(async () => {}), recordFailure: vi.fn(async () => {}) }
  readonly publisher: Publisher
  rows: WaitingRow[] = []
  isReadOnly = false
  /** Throws to reject a batch. */
  broker: (messages: readonly WaitingMessage[]) => unknown = () => {}
  uncommitted: (txid: string) => Promise<readonly string[]> = async () => []
  #lastNumber = 0

  constructor() {
    const select = async (_: unknown, selection: Selection): Promise<readonly WaitingRow[]> => this.#select(selection)
    const table = {
      meta: this.meta,
      marks: { removeTxids: async () => {} },
      sendInTime: () => {},
      heads: select,
      publishable: select,
      assertVisible: async () => {},
      remove: async (_: unknown, rows: readonly RowHead[]) => {
        if (this.isReadOnly) throw new Error('the database is read-only')
        this.remove(...rows.map(({ number }) => number))
      },
      removeKeys: async () => false,
      removeOrphanedMarks: async () => {},
    }
    this.publisher = new Publisher({
      table: table as never,
      publish: (messages) => this.#publish(messages),
      branches: { of: (txid) => () => this.uncommitted(txid), ofLegacy: () => undefined },
      clock: this.clock,
      logger: { ...silentLogger, warn: (_, message) => void this.warnings.push(message) },
      id: 'one',
    })
    onTestFinished(() => void this.publisher.close())
  }

  store(...messages: readonly Stored[]): void {
    for (const { topic = 'orders', key, body = '1', txid } of messages) {
      const number = ++this.#lastNumber
      const message = { id: String(number), topic, key, body, headers: {} }
      this.rows.push({ number, id: message.id, topic, key, message, txid, isLegacy: false })
    }
  }

  remove(...numbers: readonly number[]): void {
    this.rows = this.rows.filter(({ number }) => !numbers.includes(number))
  }

  /** Starts the publisher if necessary, and advances the clock by `ms`. */
  run(ms = 0): Promise<void> {
    this.publisher.start()
    return this.clock.advance(ms)
  }

  async #publish(messages: readonly WaitingMessage[]): Promise<void> {
    const ids = messages.map(({ id }) => Number(id))
    this.batches.push(ids)
    await this.broker(messages)
    this.accepted.push(...ids)
  }

  #select({ limit, numbers, except = [] }: Selection): readonly WaitingRow[] {
    const hidden = new Set(except.map(({ number, key = number }) => key))
    const isSelected = ({ number, key }: WaitingRow): boolean =>
      (numbers?.includes(number) ?? true) && !hidden.has(key ?? number)
    return this.rows.filter(isSelected).slice(0, limit)
  }
}

/** The numbers from 1 to `count`. */
export function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index + 1)
}
