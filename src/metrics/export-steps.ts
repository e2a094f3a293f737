import { idsOf } from '../base/index.ts'
import { observeSteps } from '../client/index.ts'
import { newSpanId, SpanExporter } from './span-exporter.ts'

/** Sends a participant's steps to a collector, from a process that has no OpenTelemetry SDK. */
export function exportSteps(...given: ConstructorParameters<typeof SpanExporter>): SpanExporter {
  const exporter = new SpanExporter(...given)
  observeSteps(({ name, attributes, traceparent }, durationMs) => {
    if (traceparent === undefined) return
    const { traceId, spanId: parentId } = idsOf(traceparent)
    const toMs = performance.timeOrigin + performance.now()
    exporter.write({ name, traceId, parentId, spanId: newSpanId(), fromMs: toMs - durationMs, toMs, attributes })
  })
  return exporter
}
