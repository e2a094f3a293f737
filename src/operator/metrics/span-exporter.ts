import { unescape as percentDecode } from 'node:querystring'
import { type ExportResult, ExportResultCode, millisToHrTime, TraceState } from '@opentelemetry/core'
import { OTLPTraceExporter } from '@opentelemetry/exporter-trace-otlp-http'
import { type Resource, resourceFromAttributes } from '@opentelemetry/resources'
import { type Clock, type Logger, systemClock, type Timer, toError, waitAtMost } from '../../base/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import type { TraceSpan } from './span.ts'

type Collector = NonNullable<ServerConfig['traces']>
type ReadableSpan = Parameters<OTLPTraceExporter['export']>[0][number]

/** A coordinator has a number, a key-value store a name. */
interface SpanSource {
  readonly cluster: string
  readonly node?: number
  readonly name?: string
}

const SEND_MS = 1_000
/** How long a process that stops waits for the collector. */
const CLOSE_MS_MAX = 5_000
/** Spans in one request. Collectors limit its size, and encoding it blocks the event loop. */
const BATCH_MAX = 512
/** Further spans are dropped. */
const WAITING_MAX = 10_000
const SCOPE = { name: 'concordat' }

/**
 * Sends spans to a collector with OpenTelemetry's OTLP exporter, which also retries. The queue is ours, because the
 * SDK's drops spans silently. If the collector is down, spans are lost and nothing else is affected.
 */
export class SpanExporter {
  readonly #exporter: OTLPTraceExporter
  /** For the logger: any other part of the URL may contain a secret. */
  readonly #origin: string
  readonly #logger: Logger
  readonly #clock: Clock
  readonly #resource: Resource
  readonly #timer: Timer
  readonly #waiting: TraceSpan[] = []
  #sending: Promise<void> | undefined
  #isFailing = false

  constructor(
    collector: Collector,
    { name = 'concordat', cluster, node }: SpanSource,
    logger: Logger,
    clock = systemClock,
  ) {
    this.#exporter = new OTLPTraceExporter(withBasicAuthorization(collector))
    this.#origin = new URL(collector.url).origin
    this.#logger = logger
    this.#clock = clock
    this.#resource = resourceFromAttributes({
      'service.name': name,
      'service.namespace': cluster,
      'service.instance.id': String(node ?? name),
    })
    this.#timer = clock.every(SEND_MS, () => void this.#flush())
  }

  readonly write = (span: TraceSpan): void => {
    if (this.#waiting.length < WAITING_MAX) this.#waiting.push(span)
    else this.#noteLoss(`${WAITING_MAX} spans are waiting for it`)
  }

  /** Sends the remaining spans. */
  async close(): Promise<void> {
    this.#clock.cancel(this.#timer)
    await waitAtMost(this.#clock, CLOSE_MS_MAX, this.#flush())
    this.#waiting.length = 0
  }

  #flush(): Promise<void> {
    this.#sending ??= this.#sendAll().finally(() => {
      this.#sending = undefined
    })
    return this.#sending
  }

  /** One request at a time. */
  async #sendAll(): Promise<void> {
    while (this.#waiting.length > 0) {
      const batch = this.#waiting.splice(0, BATCH_MAX).map((span) => readable(span, this.#resource))
      const { code, error } = await new Promise<ExportResult>((resolve) => this.#exporter.export(batch, resolve))
      if (code !== ExportResultCode.SUCCESS) return this.#noteLoss(reasonOf(error))
      if (this.#waiting.length < BATCH_MAX) this.#noteRecovery()
    }
  }

  #noteLoss(reason: string): void {
    if (this.#isFailing) return
    this.#isFailing = true
    this.#logger.warn(
      { url: this.#origin },
      `spans are lost, because the trace collector does not accept them: ${reason}`,
    )
  }

  #noteRecovery(): void {
    if (this.#isFailing) this.#logger.info({}, 'the trace collector accepts spans again')
    this.#isFailing = false
  }
}

/** Moves the URL's user and password into a header, so that no error of the HTTP client can contain them. */
function withBasicAuthorization({ url, headers = {} }: Collector): { url: string; headers: Record<string, string> } {
  const bare = new URL(url)
  const credentials = percentDecode(`${bare.username}:${bare.password}`)
  if (credentials === ':') return { url, headers }
  bare.username = ''
  bare.password = ''
  const authorization = `Basic ${Buffer.from(credentials).toString('base64')}`
  return { url: bare.href, headers: { ...headers, authorization } }
}

function reasonOf(error: Error | undefined): string {
  const { code, message } = toError(error) as Error & { readonly code?: number | string }
  return typeof code === 'number' ? `it answered ${code}` : message || `${code}`
}

function readable(span: TraceSpan, resource: Resource): ReadableSpan {
  const { name, traceId, spanId, parentId, tracestate, fromMs, toMs, attributes } = span
  const sampled = {
    traceId,
    traceFlags: 1,
    ...(tracestate !== undefined && { traceState: new TraceState(tracestate) }),
  }
  return {
    name,
    // SpanKind.INTERNAL and SpanStatusCode.UNSET. Their package is an optional peer.
    kind: 0,
    status: { code: 0 },
    spanContext: () => ({ ...sampled, spanId }),
    ...(parentId !== undefined && { parentSpanContext: { ...sampled, spanId: parentId } }),
    startTime: millisToHrTime(fromMs),
    endTime: millisToHrTime(toMs),
    duration: millisToHrTime(toMs - fromMs),
    ended: true,
    attributes,
    links: [],
    events: [],
    resource,
    instrumentationScope: SCOPE,
    droppedAttributesCount: 0,
    droppedEventsCount: 0,
    droppedLinksCount: 0,
  }
}
