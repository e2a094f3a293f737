export { DecisionSpans } from './decision-spans.ts'
export { exportSteps } from './export-steps.ts'
export { MetricsServer } from './metrics-server.ts'
export { SpanExporter } from './span-exporter.ts'
