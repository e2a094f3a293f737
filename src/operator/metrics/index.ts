export { DecisionSpans } from './decision-spans.ts'
export { exportSteps, openSpanExporter } from './export-steps.ts'
export { MetricsServer } from './metrics-server.ts'
