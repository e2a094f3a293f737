/**
 * Publishes to Kafka: `outbox(concordat, { publish: toKafka(kafka.producer()), … })`, with kafkajs. Call `connect()` of the producer before.
 * Messages with the same key go to the same partition, where they keep their order. Consumers find the id in the header `message-id`.
 * kafkajs is no longer maintained: for a new application, see platformatic-kafka.mjs.
 */
export function toKafka(producer) {
  return async (messages) => {
    for (const round of rounds(messages)) {
      const topics = new Map()
      for (const { id, topic, key = null, body, headers } of round) {
        const ofTopic = topics.get(topic) ?? []
        topics.set(topic, ofTopic)
        ofTopic.push({ key, value: body, headers: { ...headers, 'message-id': id } })
      }
      // All replicas in sync have them.
      await producer.sendBatch({
        acks: -1,
        topicMessages: Array.from(topics, ([topic, messages]) => ({ topic, messages })),
      })
    }
  }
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
