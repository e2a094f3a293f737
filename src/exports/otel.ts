/** `concordat/otel`: spans and metrics for OpenTelemetry. */

export { type InstrumentOptions, instrument } from '../client/otel/index.ts'
