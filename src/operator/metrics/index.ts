/** Prometheus metrics, health probes and trace spans of a coordinator. */

export { DecisionSpans } from './decision-spans.ts'
export { MetricsServer } from './metrics-server.ts'
export { exportSteps, openSpanExporter } from './open-span-exporter.ts'
