import type { Publish, WaitingMessage } from '../../workflows/messages/index.ts'
import { requestsOf } from './key-order.ts'
import { requireMethod } from './require-method.ts'

/** The part of a producer of `@platformatic/kafka` that is used. It needs `stringSerializers`. */
export interface PlatformaticProducer {
  send(request: {
    acks: number
    messages: { topic: string; key?: string; value: string; headers: Record<string, string> }[]
  }): Promise<unknown>
}

/** The part of a producer of `kafkajs` that is used. */
export interface KafkaJsProducer {
  sendBatch(request: {
    acks: number
    topicMessages: { topic: string; messages: { key?: string; value: string; headers: Record<string, string> }[] }[]
  }): Promise<unknown>
}

/** Kafka confirms a message once all in-sync replicas have it. */
const ACKS_ALL = -1

/**
 * Publishes to Kafka, with a producer of `@platformatic/kafka` or a connected one of `kafkajs`. Messages with the same key go to the
 * same partition, where they keep their order. Consumers find the id in the header `message-id`.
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
export function toKafka(producer: PlatformaticProducer | KafkaJsProducer): Publish {
  requireMethod(producer, 'send', 'producer', 'a producer of @platformatic/kafka or kafkajs')
  return async (messages) => {
    // Kafka accepts or rejects the messages for one partition together, but each topic by itself.
    for (const request of requestsOf(messages, (previous, next) => previous.topic === next.topic)) {
      if ('sendBatch' in producer) await producer.sendBatch({ acks: ACKS_ALL, topicMessages: byTopic(request) })
      else await producer.send({ acks: ACKS_ALL, messages: request.map(toRecord) })
    }
  }
}

function toRecord({ id, topic, key, body, headers }: WaitingMessage) {
  return { topic, ...(key !== undefined && { key }), value: body, headers: { ...headers, 'message-id': id } }
}

function byTopic(messages: readonly WaitingMessage[]) {
  const topics = new Set(messages.map(({ topic }) => topic))
  return Array.from(topics, (topic) => ({
    topic,
    messages: messages.filter((message) => message.topic === topic).map(toRecord),
  }))
}
