import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import {
  context,
  createTraceState,
  type MeterProvider,
  metrics,
  type ObservableCallback,
  ROOT_CONTEXT,
  TraceFlags,
  type TracerProvider,
  trace,
} from '@opentelemetry/api'
import { traceIdsOf } from '../../base/index.ts'
import { observeSteps, RECOVERY_CHANNEL, type RecoveryStatus, type Step } from '../index.ts'

/** The SDK's own buckets are meant for milliseconds. */
const SECONDS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30]

/** The default of each is the global one. */
export interface InstrumentOptions {
  readonly tracerProvider?: TracerProvider
  readonly meterProvider?: MeterProvider
}

/**
 * Makes spans and metrics of the transactions that this process runs or takes part in. Call it once, after the SDK has
 * started.
 *
 * @returns a function that turns the instrumentation off
 * @example
 * import { instrument } from 'concordat/otel'
 *
 * // After the OpenTelemetry SDK has started:
 * const stop = instrument()
 */
export function instrument({ tracerProvider = trace, meterProvider = metrics }: InstrumentOptions = {}): () => void {
  const tracer = tracerProvider.getTracer('concordat')
  const stopGauge = observeRecovery(meterProvider)
  const stopSteps = observeSteps(recorder(meterProvider), (step) => {
    const parent = step.traceparent === undefined ? context.active() : remoteContext(step.traceparent, step.tracestate)
    step.tracer ??= { startActiveSpan: (name, options, run) => tracer.startActiveSpan(name, options, parent, run) }
  })
  return () => {
    stopSteps()
    stopGauge()
  }
}

/** The gauges exist only in processes with a deciding database. */
function observeRecovery(provider: MeterProvider): () => void {
  const latest = new Map<string, RecoveryStatus>()
  let stops: readonly (() => void)[] | undefined
  const observe = (name: string, unit: string, read: (status: RecoveryStatus) => number): (() => void) => {
    const gauge = provider.getMeter('concordat').createObservableGauge(name, { unit })
    const report: ObservableCallback = (result) => {
      for (const [decideIn, status] of latest) result.observe(read(status), { 'concordat.participant': decideIn })
    }
    gauge.addCallback(report)
    return () => gauge.removeCallback(report)
  }
  const onStatus = (message: unknown): void => {
    const status = message as RecoveryStatus
    latest.set(status.decideIn, status)
    stops ??= [
      observe('concordat.client.in_doubt.oldest_age', 's', ({ oldestInDoubtMs }) => oldestInDoubtMs / 1_000),
      observe('concordat.client.recovery.problems', '{problem}', ({ problems }) => problems.length),
    ]
  }
  subscribe(RECOVERY_CHANNEL, onStatus)
  return () => {
    unsubscribe(RECOVERY_CHANNEL, onStatus)
    for (const stop of stops ?? []) stop()
  }
}

function remoteContext(traceparent: string, tracestate: string | undefined) {
  const state = tracestate === undefined ? undefined : { traceState: createTraceState(tracestate) }
  return trace.setSpanContext(ROOT_CONTEXT, {
    ...traceIdsOf(traceparent),
    ...state,
    traceFlags: TraceFlags.SAMPLED,
    isRemote: true,
  })
}

function recorder(provider: MeterProvider): (step: Step, durationMs: number) => void {
  const meter = provider.getMeter('concordat')
  const options = { unit: 's', advice: { explicitBucketBoundaries: SECONDS } }
  const whole = meter.createHistogram('concordat.client.transaction.duration', options)
  const inDoubt = meter.createHistogram('concordat.client.in_doubt.duration', options)
  /** By txid: when the databases had voted. */
  const votedMs = new Map<string | undefined, number>()
  return ({ name, attributes }, durationMs) => {
    const { 'concordat.txid': txid, 'concordat.outcome': outcome } = attributes
    if (name === 'concordat.decide') votedMs.set(txid, performance.now() - durationMs)
    if (name !== 'concordat.transaction') return
    const labels = { 'concordat.outcome': outcome }
    whole.record(durationMs / 1_000, labels)
    if (votedMs.has(txid)) inDoubt.record((performance.now() - votedMs.get(txid)!) / 1_000, labels)
    votedMs.delete(txid)
  }
}
