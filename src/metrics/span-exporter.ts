import { randomBytes } from 'node:crypto'
import { type Logger, systemClock, type Timer, toError } from '../base/index.ts'

/** A finished span. Ids are hexadecimal, times ms since 1970. */
export interface Span {
  readonly name: string
  readonly traceId: string
  readonly spanId: string
  readonly parentId: string | undefined
  readonly fromMs: number
  readonly toMs: number
  readonly attributes: Readonly<Record<string, string | number>>
}

/** A coordinator has a number, a key-value store a name. */
interface SpanSource {
  readonly cluster: string
  readonly node?: number
  readonly name?: string
}

const SEND_MS = 1_000
const ANSWER_MS_MAX = 5_000
/** Without a collector that takes them, the newest are dropped. */
const WAITING_MAX = 10_000
/** `SpanKind.INTERNAL` */
const INTERNAL = 1

/** Sends spans to an OpenTelemetry collector: OTLP over HTTP, as JSON. A collector that is away costs spans and nothing else. */
export class SpanExporter {
  readonly #url: string
  readonly #logger: Logger
  readonly #resource: object
  readonly #timer: Timer
  #waiting: Span[] = []
  #sending: Promise<void> | undefined
  #isFailing = false

  constructor(url: string, { name = 'concordat', cluster, node }: SpanSource, logger: Logger) {
    this.#url = url
    this.#logger = logger
    const attributes = {
      'service.name': name,
      'service.namespace': cluster,
      'service.instance.id': String(node ?? name),
    }
    this.#resource = { attributes: attributesOf(attributes) }
    this.#timer = systemClock.every(SEND_MS, () => void this.#flush())
  }

  readonly write = (span: Span): void => {
    if (this.#waiting.length < WAITING_MAX) this.#waiting.push(span)
  }

  /** Sends what is left. */
  async close(): Promise<void> {
    systemClock.cancel(this.#timer)
    await this.#sending
    await this.#flush()
  }

  /** One request at a time. */
  async #flush(): Promise<void> {
    if (this.#sending !== undefined || this.#waiting.length === 0) return
    this.#sending = this.#send()
    await this.#sending
    this.#sending = undefined
  }

  async #send(): Promise<void> {
    const spans = this.#waiting
    this.#waiting = []
    const scopeSpans = [{ scope: { name: 'concordat' }, spans: spans.map(asOtlp) }]
    const body = JSON.stringify({ resourceSpans: [{ resource: this.#resource, scopeSpans }] })
    const headers = { 'content-type': 'application/json' }
    const signal = AbortSignal.timeout(ANSWER_MS_MAX)
    await fetch(this.#url, { method: 'POST', headers, body, signal }).then(
      async (answer) => {
        await answer.body?.cancel()
        this.#note(answer.ok ? undefined : `it answered ${answer.status}`)
      },
      (error: unknown) => this.#note(toError(error).message),
    )
  }

  /** Says once that spans are lost, and once that they are not any more. */
  #note(trouble: string | undefined): void {
    if ((trouble !== undefined) === this.#isFailing) return
    this.#isFailing = trouble !== undefined
    if (trouble === undefined) this.#logger.info({}, 'the collector of traces takes spans again')
    else
      this.#logger.warn(
        { url: this.#url },
        `spans are lost, because the collector of traces does not take them: ${trouble}`,
      )
  }
}

export function newSpanId(): string {
  return randomBytes(8).toString('hex')
}

function asOtlp({ name, traceId, spanId, parentId, fromMs, toMs, attributes }: Span): object {
  return {
    traceId,
    spanId,
    ...(parentId !== undefined && { parentSpanId: parentId }),
    name,
    kind: INTERNAL,
    startTimeUnixNano: nanoseconds(fromMs),
    endTimeUnixNano: nanoseconds(toMs),
    attributes: attributesOf(attributes),
  }
}

/** Text, because a number has no room for nanoseconds since 1970. */
function nanoseconds(ms: number): string {
  return `${BigInt(Math.round(ms * 1_000)) * 1_000n}`
}

function attributesOf(attributes: Readonly<Record<string, string | number>>): readonly object[] {
  return Object.entries(attributes).map(([key, value]) => {
    return { key, value: typeof value === 'number' ? { intValue: String(value) } : { stringValue: value } }
  })
}
