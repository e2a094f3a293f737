/** `concordat/otel`: spans and metrics for OpenTelemetry. */

export { type InstrumentOptions, instrument } from '../otel/index.ts'
