// The ways to call a service. See `Call.via`.
import { type IncomingMessage, request } from 'node:http'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import type { CallOptions, Transaction } from '../../../src/exports/concordat.ts'
import { type Answer, type HeaderValues, METADATA, TICKET } from './frameworks.ts'
import type { Call } from './program.ts'

export interface Outgoing {
  readonly url: string
  /** Where a balancer or a proxy sends the request first. It discards that response. */
  readonly discardedUrl: string | undefined
  /** Where the callback of `tx.call` sends the same ticket first. */
  readonly firstUrl: string | undefined
  /** If defined, the end of the request is sent only when this resolves, or after the response. */
  readonly uploadEnd: Promise<void> | undefined
  readonly options: CallOptions
  /** Whether `tx.joined` gets the status besides the headers. */
  readonly passesStatus: boolean
  /** The header of the request that the caller itself is handling. */
  readonly ownTicket: string
}

/** The error of an application that has received an error status. */
export class StatusError extends Error {
  readonly retryable: boolean

  constructor(status: number) {
    super(`a service responded with status ${status}`)
    this.retryable = status >= 500
  }
}

const CONTENT_TYPE = { 'content-type': 'application/octet-stream' }

export const CLIENTS: Readonly<Record<Call['via'], (tx: Transaction, outgoing: Outgoing) => Promise<Answer>>> = {
  async fetch(tx, { url, uploadEnd, options }) {
    const upload = uploadEnd && { body: Readable.from(chunksUntil(uploadEnd)), duplex: 'half', headers: CONTENT_TYPE }
    return read(await tx.fetch(url, { method: 'POST', ...upload } as never, options))
  },

  async headers(tx, outgoing) {
    const answer = await post(outgoing, await tx.headers(outgoing.options))
    tx.joined(answer.headers, outgoing.passesStatus ? answer.status : undefined)
    return answer
  },

  call: (tx, outgoing) =>
    tx.call(async ({ ticket, report }) => {
      const send = (url: string): Promise<Answer> => post({ ...outgoing, url }, { [METADATA.ticket]: ticket })
      if (outgoing.firstUrl !== undefined) report((await send(outgoing.firstUrl)).headers[METADATA.report])
      const answer = await send(outgoing.url)
      report(answer.headers[METADATA.report])
      if (answer.status !== 200) throw new StatusError(answer.status)
      return answer
    }, outgoing.options),

  forward,
  'forward-unawaited': forward,
  'forward-late': forward,
  'forward-raw': (_, outgoing) =>
    post(outgoing, ['host', new URL(outgoing.url).host, 'content-length', '0', TICKET, outgoing.ownTicket]),
}

async function forward(_: Transaction, { url, ownTicket }: Outgoing): Promise<Answer> {
  return read(await fetch(url, { method: 'POST', headers: { [TICKET]: ownTicket } }))
}

async function* chunksUntil(end: Promise<void>): AsyncGenerator<Buffer> {
  yield Buffer.from('first')
  await end
  yield Buffer.from('last')
}

async function read(response: Response): Promise<Answer> {
  await response.text()
  return { status: response.status, headers: Object.fromEntries(response.headers) }
}

async function post(outgoing: Outgoing, given: HeaderValues | string[]): Promise<Answer> {
  const { url, discardedUrl, uploadEnd } = outgoing
  if (discardedUrl !== undefined) await post({ ...outgoing, url: discardedUrl, discardedUrl: undefined }, given)
  const headers = Array.isArray(given) ? given : { ...given, ...CONTENT_TYPE }
  const sent = request(url, { method: 'POST', headers })
  if (uploadEnd === undefined) sent.end()
  else sent.write('first', () => uploadEnd.then(() => sent.end()))
  const response = await new Promise<IncomingMessage>((resolve, reject) =>
    sent.on('response', resolve).on('error', reject),
  )
  sent.end()
  await text(response)
  return { status: response.statusCode!, headers: response.headers as HeaderValues }
}
