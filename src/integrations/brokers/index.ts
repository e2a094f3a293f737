/** `concordat/brokers`: `publish` functions for an outbox. They take each broker's client by its shape, and import none. */
export { type BullMqQueue, toBullMq } from './bullmq.ts'
export { type ConfluentProducer, type PlatformaticProducer, toKafka } from './kafka.ts'
export { type JetStreamClient, toNats } from './nats.ts'
export { type PgBossDatabase, type PgBossOptions, pgBossIn } from './pg-boss.ts'
export { type RabbitMqChannel, type RabbitMqConnection, type RabbitMqPublish, toRabbitMq } from './rabbitmq.ts'
