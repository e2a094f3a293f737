/** Runs coordinators, key-value stores and other Node.js programs as local processes, and kills them. */

export { Coordinators, type CoordinatorsPlan } from './coordinators.ts'
export { Killer, type Victim } from './killer.ts'
export { type ProcessEnd, type ProcessPlan, ServerProcess } from './server-process.ts'
export { type StorePlan, storeProcess, storeStatus } from './store-process.ts'
export { until } from './until.ts'
