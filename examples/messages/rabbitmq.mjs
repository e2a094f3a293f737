// For programs that import or copy this file. New code imports `concordat/brokers`.
export { toRabbitMq } from 'concordat/brokers'
