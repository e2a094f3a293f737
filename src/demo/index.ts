/** `concordat demo`: books trips while it kills processes, then audits the result. Start with `trip.ts`. */

export { runDatabasesOnly } from './databases-only.ts'
export { runDemo } from './demo.ts'
export type { KillSchedule } from './kill-scheduler.ts'
