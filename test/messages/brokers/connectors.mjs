// The adapters, each with the client that it needs.
import { toBullMq, toKafka, toNats, toRabbitMq } from 'concordat/brokers'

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
  kafka: async (load, url, onClose) => {
    const { Kafka } = load('kafkajs')
    const producer = new Kafka({ brokers: [url], logLevel: 0 }).producer()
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
