import { InvalidOptionsError } from '../../base/index.ts'
import type { Publish, WaitingMessage } from '../../workflows/messages/index.ts'
import { inKeyOrder, requestsOf } from './key-order.ts'
import { requireMethod } from './require-method.ts'

/** The part of a producer of `@platformatic/kafka` that is used. It needs `stringSerializers`. */
export interface PlatformaticProducer {
  send(request: {
    acks: number
    messages: { topic: string; key?: string; value: string; headers: Record<string, string> }[]
  }): Promise<unknown>
}

/** The part of a producer of `@confluentinc/kafka-javascript` that is used: `new KafkaJS.Kafka(…).producer()`. */
export interface ConfluentProducer {
  send(request: {
    topic: string
    messages: { key?: string; value: string; headers: Record<string, string> }[]
  }): Promise<unknown>
  /** A producer of `kafkajs` lacks this method. */
  flush(): unknown
}

/** Kafka confirms a message once all in-sync replicas have it. */
const ACKS_ALL = -1
const SUPPORTED = 'a producer of @platformatic/kafka or @confluentinc/kafka-javascript'

/**
 * Publishes to Kafka, with a producer of `@platformatic/kafka` or a connected one of `@confluentinc/kafka-javascript`. Messages with
 * the same key go to the same partition, where they keep their order. Consumers find the id in the header `message-id`.
 *
 * @throws InvalidOptionsError
 * @example
 * import { type PlatformaticProducer, toKafka } from 'concordat/brokers'
 * import { outbox } from 'concordat/messages'
 *
 * // new Producer({ clientId, bootstrapBrokers, serializers: stringSerializers, partitioner: compatibilityPartitioner })
 * declare const producer: PlatformaticProducer
 * const events = outbox(concordat, { database: flights, name: 'trips', publish: toKafka(producer) })
 */
export function toKafka(producer: PlatformaticProducer | ConfluentProducer): Publish {
  requireMethod(producer, 'send', 'producer', SUPPORTED)
  if ('flush' in producer) return withConfluent(producer)
  // When kafkajs retries, it skips brokers that have answered, and its idempotent producer reuses sequence numbers.
  if ('sendBatch' in producer)
    throw new InvalidOptionsError(
      'producer',
      SUPPORTED,
      undefined,
      'one of kafkajs, which loses messages that it has confirmed',
    )
  return async (messages) => {
    // Kafka accepts or rejects the messages for one partition together, but each topic by itself.
    for (const request of requestsOf(messages, (previous, next) => previous.topic === next.topic))
      await producer.send({ acks: ACKS_ALL, messages: request.map(toRecord) })
  }
}

function withConfluent(producer: ConfluentProducer): Publish {
  checkSettings(producer)
  return async (messages) => {
    // A producer reveals its settings only after it has connected.
    checkSettings(producer)
    // librdkafka batches messages by itself, and may reject or retry one while it sends the next.
    await inKeyOrder(messages, (message) => producer.send({ topic: message.topic, messages: [toRecord(message)] }))
  }
}

/** Confluent's producer takes `acks` from its configuration, where the default is `all`. A transaction could discard what it has confirmed. */
function checkSettings(producer: object): void {
  const client = (
    producer as { _getInternalClient?(): { readonly globalConfig?: object } | null }
  )._getInternalClient?.()
  for (const [name, value] of Object.entries(client?.globalConfig ?? {})) {
    const isWeak = /^(request\.required\.)?acks$/.test(name) && !['all', String(ACKS_ALL)].includes(String(value))
    if (!isWeak && name !== 'transactional.id') continue
    throw new InvalidOptionsError(
      'producer',
      `one without the setting ${name}, which can lose messages`,
      undefined,
      `set to ${value}`,
    )
  }
}

function toRecord({ id, topic, key, body, headers }: WaitingMessage) {
  return { topic, ...(key !== undefined && { key }), value: body, headers: { ...headers, 'message-id': id } }
}
