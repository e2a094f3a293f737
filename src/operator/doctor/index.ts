/** Finds problems of a fleet and its databases, and says how to fix them. */

export type { ServiceAnswer } from './ask-services.ts'
export { askServices } from './ask-services.ts'
export { type DoctorOptions, type DoctorReport, diagnoseKeyValue, runDoctor } from './doctor.ts'
export type { Finding, Level } from './finding.ts'
