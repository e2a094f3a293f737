// For programs that import or copy this file. New code imports `concordat/brokers`.
export { pgBossIn as joining } from 'concordat/brokers'
