/**
 * Publishes to Kafka: `outbox(concordat, { publish: toKafka(producer), … })`, with @platformatic/kafka and
 * `producer = new Producer({ clientId, bootstrapBrokers, serializers: stringSerializers, partitioner: compatibilityPartitioner })`.
 * That partitioner maps keys to partitions as Kafka's Java client does.
 * Messages with the same key go to the same partition, where they keep their order. Consumers find the id in the header `message-id`.
 */
export function toKafka(producer) {
  return async (messages) => {
    for (const round of rounds(messages)) {
      // All replicas in sync have them.
      await producer.send({ acks: -1, messages: round.map(toRecord) })
    }
  }
}

function toRecord({ id, topic, key, body, headers }) {
  return { topic, key, value: body, headers: { ...headers, 'message-id': id } }
}

/**
 * Kafka accepts or rejects the messages for one partition together, but each topic by itself. So when a key continues in another topic, its
 * next message waits for the next request.
 */
function rounds(messages) {
  const all = []
  const latest = new Map()
  for (const message of messages) {
    const { id, topic, key = id } = message
    const previous = latest.get(key) ?? { topic, round: 0 }
    const round = previous.topic === topic ? previous.round : previous.round + 1
    latest.set(key, { topic, round })
    all[round] ??= []
    all[round].push(message)
  }
  return all
}
