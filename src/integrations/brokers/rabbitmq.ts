import type { Publish, WaitingMessage } from '../../workflows/messages/index.ts'
import { inKeyOrder } from './key-order.ts'
import { requireMethod } from './require-method.ts'

/** The part of a connection of `amqplib` that is used. */
export interface RabbitMqConnection {
  on(event: 'error', listener: () => void): unknown
  createConfirmChannel(): PromiseLike<RabbitMqChannel>
  close(): PromiseLike<unknown>
}

/** The part of a confirm channel of `amqplib` that is used. */
export interface RabbitMqChannel {
  on(event: 'error', listener: () => void): unknown
  on(event: 'return', listener: (message: { properties: { messageId?: unknown } }) => void): unknown
  publish(exchange: string, key: string, content: Buffer, options: object, confirm: (error: unknown) => void): unknown
}

/** A `publish` function with a connection of its own. */
export interface RabbitMqPublish extends Publish {
  /** Closes the connection. Call it after the outbox's `close()`. */
  close(): Promise<void>
}

interface Link {
  readonly connection: RabbitMqConnection
  readonly channel: RabbitMqChannel
  /** The ids of the messages that RabbitMQ could not route. */
  readonly returned: Set<unknown>
}

/**
 * Publishes to RabbitMQ with `amqplib`. The topic is the name of a durable queue, which must exist. Consumers find the id in
 * `properties.messageId`.
 *
 * @param connect called for the first message, and again after each failure
 * @throws InvalidOptionsError
 * @example
 * import { type RabbitMqConnection, toRabbitMq } from 'concordat/brokers'
 * import { outbox } from 'concordat/messages'
 *
 * declare const amqp: { connect(url: string): Promise<RabbitMqConnection> } // import amqp from 'amqplib'
 * const publish = toRabbitMq(() => amqp.connect('amqp://127.0.0.1:5672'))
 * const events = outbox(concordat, { database: flights, name: 'trips', publish })
 */
export function toRabbitMq(connect: () => PromiseLike<RabbitMqConnection>): RabbitMqPublish {
  requireMethod(connect, 'call', 'connect', 'a function such as () => amqp.connect(url)')
  let link: Link | undefined

  async function publish(messages: readonly WaitingMessage[]): Promise<void> {
    const used = link ?? keep(await open(await connect()))
    try {
      await inKeyOrder(messages, (message) => publishOne(used, message))
    } catch (error) {
      if (link === used) link = undefined
      void closeQuietly(used.connection)
      throw error
    }
  }

  /** An attempt that the outbox has given up may still be connecting while the next one starts. */
  function keep(opened: Link): Link {
    if (link !== undefined) void closeQuietly(opened.connection)
    link ??= opened
    return link
  }

  async function close(): Promise<void> {
    const used = link
    link = undefined
    if (used !== undefined) await closeQuietly(used.connection)
  }

  return Object.assign(publish, { close })
}

async function open(connection: RabbitMqConnection): Promise<Link> {
  // The next publication reports a lost connection.
  connection.on('error', () => {})
  try {
    const channel = await connection.createConfirmChannel()
    const returned = new Set<unknown>()
    channel.on('error', () => {})
    channel.on('return', ({ properties }) => returned.add(properties.messageId))
    return { connection, channel, returned }
  } catch (error) {
    void closeQuietly(connection)
    throw error
  }
}

async function publishOne({ channel, returned }: Link, { id, topic, body, headers }: WaitingMessage): Promise<void> {
  // RabbitMQ confirms a message to a queue that does not exist, and drops it. A mandatory message is returned before its confirmation.
  const options = { messageId: id, headers, persistent: true, mandatory: true }
  await new Promise<void>((resolve, reject) => {
    channel.publish('', topic, Buffer.from(body), options, (error) => (error ? reject(error) : resolve()))
  })
  if (returned.delete(id)) throw new Error(`RabbitMQ has no queue ${topic}`)
}

async function closeQuietly(connection: RabbitMqConnection): Promise<void> {
  try {
    await connection.close()
  } catch {
    // It is closed already.
  }
}
