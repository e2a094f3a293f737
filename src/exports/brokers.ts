/** `concordat/brokers`: publishes an outbox to RabbitMQ, Kafka, NATS or BullMQ, and lets pg-boss join a transaction. */
export {
  type BullMqQueue,
  type ConfluentProducer,
  type JetStreamClient,
  type PgBossDatabase,
  type PgBossOptions,
  type PlatformaticProducer,
  pgBossIn,
  type RabbitMqChannel,
  type RabbitMqConnection,
  type RabbitMqPublish,
  toBullMq,
  toKafka,
  toNats,
  toRabbitMq,
} from '../integrations/brokers/index.ts'
