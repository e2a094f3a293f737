// For programs that import or copy this file. New code imports `concordat/brokers`.
export { toKafka } from 'concordat/brokers'
