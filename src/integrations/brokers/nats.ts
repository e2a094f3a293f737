import { InvalidOptionsError } from '../../base/index.ts'
import type { Publish, WaitingMessage } from '../../workflows/messages/index.ts'
import { warnOfHeaders } from './dropped-headers.ts'
import { inKeyOrder } from './key-order.ts'
import { requireMethod } from './require-method.ts'

/** The part of a client of `@nats-io/jetstream` that is used. */
export interface JetStreamClient {
  publish(subject: string, payload: string, options: { msgID: string }): Promise<unknown>
  /** A plain NATS connection lacks this method. Its `publish` waits for no confirmation, and would lose messages. */
  jetstreamManager(): unknown
}

interface NatsOptions {
  /** The function `headers` of `@nats-io/transport-node`. Without it, a message's headers are not sent. */
  readonly headers?: (() => { set(name: string, value: string): void }) | undefined
}

/**
 * Publishes to NATS JetStream. The topic is the subject. The stream drops a repeated id for two minutes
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
export function toNats(stream: JetStreamClient, { headers: newHeaders }: NatsOptions = {}): Publish {
  requireMethod(stream, 'jetstreamManager', 'stream', 'the result of jetstream(connection) of @nats-io/jetstream')
  if (newHeaders !== undefined && typeof newHeaders !== 'function')
    throw new InvalidOptionsError('headers', 'the function headers of @nats-io/transport-node', newHeaders)
  const publishOne = ({ id, topic, body, headers }: WaitingMessage): Promise<unknown> => {
    const own = newHeaders?.()
    if (own !== undefined) for (const [name, value] of Object.entries(headers)) own.set(name, value)
    return stream.publish(topic, body, { msgID: id, ...(own && { headers: own }) })
  }
  return (messages) => {
    if (newHeaders === undefined)
      warnOfHeaders(messages, 'toNats', "Pass the client's function headers as the option headers.")
    return inKeyOrder(messages, publishOne)
  }
}
