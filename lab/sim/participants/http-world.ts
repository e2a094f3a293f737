import type { HttpExchange, HttpPlace, HttpRequest, HttpResponse } from '../../../src/protocol/http/http-exchange.ts'
import type { Process } from '../kernel/process.ts'

/** The coordinators' credentials. Not a signature, because it contains the time, and clocks here jump by an hour. */
export const SERVICE_CREDENTIALS = { token: 'a-token-of-the-simulated-world' } as const

/** The faults between coordinators and services, each as a chance per call. */
export interface HttpChaos {
  readonly requestLost: number
  readonly answerLost: number
  /** A proxy answers 502, although the service may have received the request. */
  readonly badGateway: number
  /** A proxy sends the request twice. */
  readonly twice: number
}

export const HTTP_CALM: HttpChaos = { requestLost: 0, answerLost: 0, badGateway: 0, twice: 0 }

/** A request as it is sent over a channel, without bytes. */
type HttpCallMessage = Pick<HttpRequest, 'method' | 'target' | 'headers' | 'body'>

interface ReceivedRequest {
  readonly method: string
  readonly url: string
  readonly body: Uint8Array
  readonly header: (name: string) => string | undefined
}

/** HTTP between simulated machines: one connection for each call, and proxies in between that may fail. */
export class SimHttpExchange implements HttpExchange {
  readonly #process: Process
  readonly #place: HttpPlace
  readonly #chaos: () => HttpChaos
  readonly #mark: (name: string) => void

  constructor(process: Process, place: HttpPlace, chaos: () => HttpChaos, mark: (name: string) => void) {
    this.#process = process
    this.#place = place
    this.#chaos = chaos
    this.#mark = mark
  }

  async send({ method, target, headers, body, signal }: HttpRequest): Promise<HttpResponse> {
    const { channels } = this.#process
    const fate = this.#fate()
    if (fate !== 'done') this.#mark(`http: ${fate}`)
    const channel = await channels.connect(this.#place.url)
    return new Promise((resolve, reject) => {
      const end = (): void => channel.close()
      const fail = (what: string): void => {
        end()
        reject(new Error(what))
      }
      if (signal.aborted) return fail('the caller waits no more')
      signal.addEventListener('abort', () => fail('the caller waits no more'), { once: true })
      channel.onMessage = (value) => {
        if (fate === 'answerLost') return
        end()
        const lost = { status: 502, headers: { 'content-type': 'text/html' }, text: '<h1>Bad gateway</h1>' }
        resolve(fate === 'badGateway' ? lost : (value as HttpResponse))
      }
      channel.onClose = (error) => reject(error ?? new Error('its answer broke off'))
      const wire: HttpCallMessage = { method, target, headers, body }
      if (fate !== 'requestLost') channel.send(wire)
      if (fate === 'twice') channel.send(wire)
    })
  }

  close(): void {}

  #fate(): keyof HttpChaos | 'done' {
    const { random } = this.#process
    const chaos = this.#chaos()
    for (const fate of ['requestLost', 'answerLost', 'badGateway', 'twice'] as const) {
      if (chaos[fate] > 0 && random.chance(chaos[fate])) return fate
    }
    return 'done'
  }
}

/** Accepts HTTP calls for a service. */
export function serveHttp(
  process: Process,
  url: string,
  answer: (question: ReceivedRequest) => Promise<{ readonly status: number; readonly body: object }>,
): void {
  process.channels.listen(url, (channel) => {
    channel.onMessage = async (value) => {
      const { method, target, headers, body } = value as HttpCallMessage
      const header = (name: string): string | undefined => {
        const found = Object.entries(headers).find(([key]) => key.toLowerCase() === name)
        return found === undefined ? undefined : String(found[1])
      }
      const { status, body: said } = await answer({ method, url: target, body: Buffer.from(body), header })
      const response: HttpResponse = {
        status,
        headers: { 'content-type': 'application/json' },
        text: JSON.stringify(said),
      }
      channel.send(response)
    }
  })
}
