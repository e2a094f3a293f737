// The adapters, each with the client that it needs.
import { toBullMq, toKafka, toNats, toRabbitMq } from 'concordat/brokers'

/** By default, librdkafka pauses for up to half a minute after an outage. */
const QUICK_RECOVERY = {
  'reconnect.backoff.max.ms': 500,
  'retry.backoff.max.ms': 500,
  'topic.metadata.propagation.max.ms': 500,
}

/** Each returns `publish`, and may pass a function that closes its client to `onClose`. */
export const connectors = {
  rabbitmq: (load, url, onClose) => {
    const publish = toRabbitMq(() => load('amqplib').connect(url))
    onClose?.(() => publish.close())
    return publish
  },
  nats: async (load, url, onClose) => {
    const { connect, headers } = load('@nats-io/transport-node')
    const connection = await connect({ servers: url, maxReconnectAttempts: -1 })
    onClose?.(() => connection.close())
    return toNats(load('@nats-io/jetstream').jetstream(connection), { headers })
  },
  bullmq: (load, url, onClose) => {
    const queue = new (load('bullmq').Queue)('sales', { connection: { url } })
    onClose?.(() => queue.close())
    return toBullMq(queue)
  },
  confluent: async (load, url, onClose, settings = {}) => {
    const { Kafka } = load('@confluentinc/kafka-javascript').KafkaJS
    const producer = new Kafka({ kafkaJS: { brokers: [url], logLevel: 0 } }).producer({
      ...QUICK_RECOVERY,
      ...settings,
    })
    await producer.connect()
    onClose?.(() => producer.disconnect())
    return toKafka(producer)
  },
  platformatic: (load, url, onClose) => {
    const { Producer, stringSerializers, compatibilityPartitioner } = load('@platformatic/kafka')
    const options = { serializers: stringSerializers, partitioner: compatibilityPartitioner }
    const producer = new Producer({ clientId: 'shop', bootstrapBrokers: [url], ...options })
    onClose?.(() => producer.close())
    return toKafka(producer)
  },
}
