import { setTimeout as sleep } from 'node:timers/promises'
import type { Concordat } from '../../../src/exports/concordat.ts'
import type { Outbox, WaitingMessage } from '../../../src/exports/messages.ts'
import type { Saga, SagaDefinition, Sagas } from '../../../src/exports/saga.ts'
import type { Client, Row, Untyped } from '../stacks/client.ts'

/** The function of a saga. `refusal` makes it compensate. */
export type Script = (saga: Saga, refusal: Error) => unknown

export function bookingSaga(client: Client, row: Row): Script {
  return (saga) => saga.step('insert', async () => void (await client.insert(row, 'query')))
}

interface Parts {
  readonly concordat: Concordat
  /** Stores the sagas and the messages. */
  readonly database: Untyped
  readonly logger: object
  readonly load: (entry: string) => Promise<Untyped>
  readonly outside: <T>(work: () => Promise<T>) => Promise<T>
}

/** A runner of sagas and a publisher, which start on demand. They ignore the sagas and messages that an earlier round has left. */
export class Workers {
  readonly #parts: Parts
  readonly #scripts = new Map<string, Script>()
  readonly #deliveries = new Map<string, () => unknown>()
  #runner: Sagas | undefined
  #definition: Promise<SagaDefinition<null, unknown>> | undefined
  #started: Promise<unknown> | undefined
  #outbox: Promise<Outbox> | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** @returns a function that runs a script as a new saga, and waits for its end */
  async sagaRunner(): Promise<(script: Script) => Promise<unknown>> {
    const definition = await this.#defined()
    this.#started ??= this.#parts.outside(() => this.#runner!.start())
    await this.#started
    return (script) => {
      const id = crypto.randomUUID()
      this.#scripts.set(id, script)
      return definition.run(id, null, { waitMs: Number.POSITIVE_INFINITY })
    }
  }

  /** Begins a saga that does nothing, with a statement outside of any transaction. */
  async launchSaga(id: string): Promise<void> {
    const definition = await this.#defined()
    const running = this.#parts.outside(() => definition.run(id, null, { waitMs: 0 }))
    await running.catch((error) => error.code === 'SAGA_PENDING' || Promise.reject(error))
  }

  /** The same in a transaction. @returns false if it is stored already */
  async beginSaga(id: string): Promise<boolean> {
    const definition = await this.#defined()
    return this.#parts.outside(() => definition.begin(id, null))
  }

  /** Sends a message for which `publish` calls `deliver`, and waits until it counts as published. Calls must not overlap. */
  async publish(deliver: () => unknown): Promise<void> {
    const { outside } = this.#parts
    this.#outbox ??= outside(() => this.#startPublisher())
    const [outbox, topic] = [await this.#outbox, crypto.randomUUID()]
    this.#deliveries.set(topic, deliver)
    await outside(() => outbox.send({ topic, value: null }))
    while ((await outbox.counts()).pending > 0) await sleep(10)
  }

  async close(): Promise<void> {
    await this.#runner?.close()
    await (await this.#outbox)?.close()
  }

  #defined(): Promise<SagaDefinition<null, unknown>> {
    this.#definition ??= this.#parts.outside(() => this.#define())
    return this.#definition
  }

  async #define(): Promise<SagaDefinition<null, unknown>> {
    const { concordat, database, logger, load } = this.#parts
    const { sagas, Refused } = await load('saga')
    this.#runner = sagas(concordat, { name: 'test', database, create: true, logger }) as Sagas
    const run = (saga: Saga): unknown => this.#scripts.get(saga.id)?.(saga, new Refused('the program changed its mind'))
    return this.#runner.define<null, unknown>('script', run)
  }

  async #startPublisher(): Promise<Outbox> {
    const { concordat, database, logger, load } = this.#parts
    const publish = (messages: readonly WaitingMessage[]): unknown => this.#deliveries.get(messages.at(-1)!.topic)?.()
    const options = { database, name: 'published', create: true, publish, logger }
    const outbox: Outbox = (await load('messages')).outbox(concordat, options)
    await outbox.start()
    return outbox
  }
}
