export { runDemo } from './demo.ts'
export type { KillSchedule } from './kills.ts'
export type { DemoOptions } from './options.ts'
