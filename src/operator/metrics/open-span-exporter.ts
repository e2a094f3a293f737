import { traceIdsOf } from '../../base/index.ts'
import { observeSteps } from '../../client/index.ts'
import { newSpanId } from './span.ts'
import type { SpanExporter } from './span-exporter.ts'

type ExporterArguments = ConstructorParameters<typeof SpanExporter>

/** Loads OpenTelemetry's packages only in a process that has a collector. */
export async function openSpanExporter(...given: ExporterArguments): Promise<SpanExporter> {
  const { SpanExporter } = await import('./span-exporter.ts')
  return new SpanExporter(...given)
}

/** Sends a participant's steps to a collector, from a process that has no OpenTelemetry SDK. */
export async function exportSteps(...given: ExporterArguments): Promise<SpanExporter> {
  const exporter = await openSpanExporter(...given)
  observeSteps(({ name, attributes, traceparent, tracestate }, durationMs) => {
    if (traceparent === undefined) return
    const { traceId, spanId: parentId } = traceIdsOf(traceparent)
    const toMs = performance.timeOrigin + performance.now()
    const fromMs = toMs - durationMs
    exporter.write({ name, traceId, parentId, tracestate, spanId: newSpanId(), fromMs, toMs, attributes })
  })
  return exporter
}
