// For programs that import or copy this file. New code imports `concordat/brokers`.
export { toBullMq } from 'concordat/brokers'
