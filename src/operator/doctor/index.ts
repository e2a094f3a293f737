/** Finds problems of a fleet and its databases, and says how to fix them. */

export {
  type DoctorOptions,
  type DoctorReport,
  diagnoseDecidingDatabase,
  diagnoseKeyValue,
  runDoctor,
} from './doctor.ts'
export type { Finding, Level } from './finding.ts'
export type { ServiceAnswer } from './service-checks.ts'
export { askServices } from './service-checks.ts'
