import { tracingChannel } from 'node:diagnostics_channel'
import { parseTraceContext, scrubError, type TraceContext, type Txid } from '../base/index.ts'
import { BranchEscapedError } from '../databases/sql/index.ts'
import { OutcomeUnknownError, TransactionAbortedError } from './errors.ts'

/** The parts of an OpenTelemetry span that Concordat uses. */
export interface TracedSpan {
  setAttribute(key: string, value: string): unknown
  setStatus(status: { code: number; message?: string }): unknown
  recordException(error: Error | string): unknown
  end(): void
  /** Without it, the coordinators' work is not part of the trace. */
  spanContext?(): {
    readonly traceId: string
    readonly spanId: string
    readonly traceFlags: number
    readonly traceState?: { serialize(): string } | undefined
  }
}

/** An OpenTelemetry tracer, as `trace.getTracer('shop')` of `@opentelemetry/api` returns it. */
export interface Tracer {
  startActiveSpan<T>(
    name: string,
    options: { attributes: Record<string, string> },
    run: (span: TracedSpan) => Promise<T>,
  ): Promise<T>
}

/** What a step of a transaction does. Each is a span of its own: `concordat.prepare`, `concordat.decide` … */
export type TracedStep = 'prepare' | 'decide' | 'commit' | 'rollback'

/** `SpanStatusCode.ERROR` */
const ERROR = 2

/** What subscribers of `tracingChannel('concordat:step')` get: one object for all events of a step. */
export interface Step {
  readonly name: `concordat.${'transaction' | TracedStep}`
  /** Attributes of the result are added before `asyncStart`. */
  readonly attributes: Record<string, string>
  /** In a participant: the span of the coordinator that asks. */
  readonly traceparent?: string
  readonly tracestate?: string
  /** Runs the step inside a span. A subscriber may set it at `start`, because an event can't make a span active. */
  tracer?: Tracer | undefined
}

const steps = tracingChannel<Step>('concordat:step')

/** Publishes transactions and their steps. Without a subscriber or a tracer it only runs the work. */
export class Tracing {
  readonly #tracer: Tracer | undefined

  constructor(tracer: Tracer | undefined) {
    this.#tracer = tracer
  }

  /** The whole transaction, with its callback: the spans of drivers and calls are its children. */
  transaction<T>(txid: Txid, run: () => Promise<T>): Promise<T> {
    if (this.#tracer === undefined && !steps.start.hasSubscribers) return run()
    const attributes: Step['attributes'] = { 'concordat.txid': txid }
    return traceStep({ name: 'concordat.transaction', attributes, tracer: this.#tracer }, async () => {
      try {
        const value = await run()
        attributes['concordat.outcome'] = 'committed'
        return value
      } catch (error) {
        if (error instanceof TransactionAbortedError) attributes['concordat.abort_reason'] = error.reason
        const mayHaveCommitted = error instanceof OutcomeUnknownError || error instanceof BranchEscapedError
        attributes['concordat.outcome'] = mayHaveCommitted ? 'unknown' : 'aborted'
        throw error
      }
    })
  }

  /** @param participant undefined when the step is about all of them */
  step<T>(
    step: TracedStep,
    txid: Txid,
    participant: string | undefined,
    run: (span?: TracedSpan) => Promise<T>,
  ): Promise<T> {
    if (this.#tracer === undefined && !steps.start.hasSubscribers) return run()
    const about = participant === undefined ? undefined : { 'concordat.participant': participant }
    const attributes = { 'concordat.txid': txid, ...about }
    return traceStep({ name: `concordat.${step}`, attributes, tracer: this.#tracer }, run)
  }
}

/** Publishes a step while it runs. */
export function traceStep<T>(step: Step, run: (span?: TracedSpan) => Promise<T>): Promise<T> {
  const { name, attributes } = step
  const inSpan = async (span: TracedSpan): Promise<T> => {
    try {
      return await run(span)
    } catch (error) {
      span.recordException(scrubError(error))
      span.setStatus({ code: ERROR })
      throw error
    } finally {
      for (const [key, value] of Object.entries(attributes)) span.setAttribute(key, value)
      span.end()
    }
  }
  return steps.tracePromise(() => step.tracer?.startActiveSpan(name, { attributes }, inSpan) ?? run(), step)
}

/**
 * Subscribes to the steps of this process.
 *
 * @returns a function that ends the subscription
 */
export function observeSteps(
  ended: (step: Step, durationMs: number) => void,
  begun?: (step: Step) => void,
): () => void {
  const begunMs = new WeakMap<Step, number>()
  const subscriber = {
    start(step: Step) {
      begunMs.set(step, performance.now())
      begun?.(step)
    },
    asyncStart(step: Step) {
      if (begunMs.has(step)) ended(step, performance.now() - begunMs.get(step)!)
    },
  } as Parameters<typeof steps.subscribe>[0]
  steps.subscribe(subscriber)
  return () => steps.unsubscribe(subscriber)
}

/** The context of a span, for the coordinators; undefined unless it is sampled. */
export function contextOf(span: TracedSpan | undefined): TraceContext | undefined {
  const context = span?.spanContext?.()
  if (context === undefined) return undefined
  const flags = context.traceFlags.toString(16).padStart(2, '0')
  return parseTraceContext(`00-${context.traceId}-${context.spanId}-${flags}`, context.traceState?.serialize())
}
