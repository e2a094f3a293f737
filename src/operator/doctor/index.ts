/** Finds problems of a fleet and its databases, and says how to fix them. */

export {
  type DoctorOptions,
  type DoctorReport,
  diagnoseDecidingDatabase,
  diagnoseKeyValue,
  runDoctor,
} from './doctor.ts'
export type { Finding, Level } from './finding.ts'
