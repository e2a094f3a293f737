/** The worker thread in which the gateway and the metrics server each serve HTTP. */

export type { DurationSeries } from './duration-histogram.ts'
export { DurationHistogram, REQUEST_SECONDS } from './duration-histogram.ts'
export { HttpThread } from './http-thread.ts'
