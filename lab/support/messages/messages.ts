import { expect } from 'vitest'
import type { Concordat } from '../../../src/client/index.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import type { Outbox, OutboxOptions, WaitingMessage } from '../../../src/workflows/messages/index.ts'

/** A database with a table of words, over one driver. */
export interface Words {
  readonly resource: Resource<unknown>
  add(word: string): Promise<unknown>
  all(): Promise<string[]>
  /** The number of rows in a table. */
  count(table: string): Promise<number>
}

/** A broker that records the messages that it receives. */
export class Broker {
  readonly messages: WaitingMessage[] = []
  /** Called with each batch before it is accepted. */
  onBatch: (messages: readonly WaitingMessage[]) => Promise<unknown> | undefined = () => undefined

  readonly publish = async (messages: readonly WaitingMessage[]): Promise<void> => {
    await this.onBatch(messages)
    this.messages.push(...messages)
  }

  bodies(topic: string): unknown[] {
    return this.messages.filter((message) => message.topic === topic).map(({ body }) => JSON.parse(body))
  }

  async has(topic: string, count: number): Promise<unknown[]> {
    await expect.poll(() => this.bodies(topic).length).toBeGreaterThanOrEqual(count)
    return this.bodies(topic)
  }
}

/** What the contracts get from messages.test.ts, which starts the servers once for all of them. */
export interface MessagesWorld {
  readonly concordat: Concordat
  /** The database under test. */
  readonly words: Words
  /** A second one. */
  readonly other: Words
  /** An outbox in `words` that publishes until the test ends. */
  started(broker: Broker, options?: Partial<OutboxOptions>): Promise<Outbox>
}
