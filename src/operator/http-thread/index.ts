export type { DurationSeries } from './durations.ts'
export { Durations, REQUEST_SECONDS } from './durations.ts'
export { HttpThread } from './http-thread.ts'
