/**
 * Publishes to RabbitMQ: `outbox(concordat, { publish: toRabbitMq(() => amqp.connect(url)), … })`, with amqplib.
 * The topic is the name of a durable queue. Consumers find the id in `properties.messageId`.
 */
export function toRabbitMq(connect) {
  let link

  async function open() {
    const connection = await connect()
    connection.on('error', () => {})
    const channel = await connection.createConfirmChannel()
    channel.on('error', () => {})
    const returned = new Set()
    channel.on('return', ({ properties }) => returned.add(properties.messageId))
    return { connection, channel, returned }
  }

  async function publishOne({ channel, returned }, { id, topic, body, headers }) {
    // RabbitMQ confirms a message to a queue that does not exist, and drops it. A mandatory message is returned before its confirmation.
    const options = { messageId: id, headers, persistent: true, mandatory: true }
    await new Promise((resolve, reject) => {
      channel.publish('', topic, Buffer.from(body), options, (error) => (error ? reject(error) : resolve()))
    })
    if (returned.delete(id)) throw new Error(`RabbitMQ has no queue ${topic}`)
  }

  async function publish(used, messages) {
    // A full queue (`reject-publish`) may reject one message and accept the next. So each message waits for the previous one with its key.
    const latest = new Map()
    for (const message of messages) {
      const { id, key = id } = message
      const previous = latest.get(key) ?? Promise.resolve()
      latest.set(
        key,
        previous.then(() => publishOne(used, message)),
      )
    }
    await Promise.all(latest.values())
  }

  return async (messages) => {
    link ??= await open()
    const used = link
    try {
      await publish(used, messages)
    } catch (error) {
      // The next attempt gets a new connection.
      if (link === used) link = undefined
      used.connection.close().catch(() => {})
      throw error
    }
  }
}
