import type { Publish } from '../../workflows/messages/index.ts'
import { inKeyOrder } from './key-order.ts'
import { requireMethod } from './require-method.ts'

/** The part of a client of `@nats-io/jetstream` that is used. */
export interface JetStreamClient {
  publish(subject: string, payload: string, options: { msgID: string }): Promise<unknown>
  /** A plain NATS connection lacks this method. Its `publish` waits for no confirmation, and would lose messages. */
  jetstreamManager(): unknown
}

/**
 * Publishes to NATS JetStream. The topic is the subject, and headers are not sent. The stream drops a repeated id for two minutes
 * (`duplicate_window`). Connect with `maxReconnectAttempts: -1`, or the client gives up during a long outage.
 *
 * @throws InvalidOptionsError
 * @example
 * import { type JetStreamClient, toNats } from 'concordat/brokers'
 * import { outbox } from 'concordat/messages'
 *
 * declare const stream: JetStreamClient // jetstream(connection)
 * const events = outbox(concordat, { database: flights, name: 'trips', publish: toNats(stream) })
 */
export function toNats(stream: JetStreamClient): Publish {
  requireMethod(stream, 'jetstreamManager', 'stream', 'the result of jetstream(connection) of @nats-io/jetstream')
  return (messages) => inKeyOrder(messages, ({ id, topic, body }) => stream.publish(topic, body, { msgID: id }))
}
