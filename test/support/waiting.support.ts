export { setTimeout as pause } from 'node:timers/promises'
export { until } from '../../src/demo/local-fleet/until.ts'
