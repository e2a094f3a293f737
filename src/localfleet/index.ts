export { freePorts } from '../localdb/index.ts'
export { Coordinators, type CoordinatorsPlan, type Member } from './coordinators.ts'
export { type ProcessEnd, type ProcessPlan, ServerProcess } from './server-process.ts'
