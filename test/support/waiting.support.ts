export { setTimeout as pause } from 'node:timers/promises'
export { until } from '../../src/localfleet/until.ts'
