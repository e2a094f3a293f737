// For programs that import or copy this file. New code imports `concordat/brokers`.
export { toNats } from 'concordat/brokers'
