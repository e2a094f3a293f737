export { runDemo } from './demo.ts'
export type { KillSchedule } from './kill-scheduler.ts'
export type { DemoOptions } from './options.ts'
