import { InvalidOptionsError } from '../../base/index.ts'
import { MessageValueError, type Publish, type WaitingMessage } from '../../workflows/messages/index.ts'
import { inKeyOrder } from './key-order.ts'
import { requireMethod } from './require-method.ts'

/** The part of a client of `@nats-io/jetstream` that is used. */
export interface JetStreamClient {
  publish(subject: string, payload: string, options: { msgID: string }): Promise<unknown>
  /** A plain NATS connection lacks this method. Its `publish` waits for no confirmation, and would lose messages. */
  jetstreamManager(): unknown
}

interface NatsOptions {
  /** The function `headers` of `@nats-io/transport-node`. Without it, a message with headers is refused. */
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
  const check = ({ topic, headers }: WaitingMessage): void => {
    if (newHeaders !== undefined || Object.keys(headers).length === 0) return
    throw new MessageValueError(
      `a message to ${topic} has headers, which toNats() would drop; pass the function headers of @nats-io/transport-node as its option headers`,
    )
  }
  const publishOne = async (message: WaitingMessage): Promise<void> => {
    // Another process may have stored the message.
    check(message)
    const { id, topic, body, headers } = message
    const own = newHeaders?.()
    if (own !== undefined) for (const [name, value] of Object.entries(headers)) own.set(name, value)
    const acknowledgement = await stream.publish(topic, body, { msgID: id, ...(own && { headers: own }) })
    // A replicated stream of NATS 2.10 remembers the id of a message that it has rejected, and calls the retry a duplicate.
    if ((acknowledgement as { readonly seq?: number } | undefined)?.seq === 0)
      throw new Error(
        'NATS has not stored the message, and rejects its id until the stream’s duplicate_window has passed',
      )
  }
  return Object.assign((messages: readonly WaitingMessage[]) => inKeyOrder(messages, publishOne), { check })
}
