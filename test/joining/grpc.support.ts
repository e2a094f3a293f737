import { connect, constants, createServer, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2'
import type { AddressInfo } from 'node:net'
import * as grpc from '@grpc/grpc-js'
import { onTestFinished } from 'vitest'
import type { ServiceCall } from '../../src/client/index.ts'
import type { Joining } from '../../src/participant/joining/index.ts'

// Both sides of a joined gRPC call, for one method whose messages are strings. docs/guides/services.md links to this as an example.

const METHOD = '/Stock/Note'
const encode = (text: string): Buffer => Buffer.from(text)

/** @returns the address */
export async function serveGrpc(
  joins: Pick<Joining, 'run'>,
  handler: (request: string, signal: AbortSignal) => Promise<unknown>,
): Promise<string> {
  const note: grpc.handleUnaryCall<string, string> = async (call, respond) => {
    const cancelled = new AbortController()
    call.on('cancelled', () => cancelled.abort())
    const { signal } = cancelled
    const ticket = call.metadata.get('concordat-tx')
    const { ok, error, report } = await joins.run(ticket, () => handler(call.request, signal), { signal })
    const trailers = new grpc.Metadata()
    if (report) trailers.set('concordat-joined', report)
    respond(ok ? null : (error as Error), 'noted', trailers)
  }
  const server = new grpc.Server()
  server.register(METHOD, note, encode, String, 'unary')
  onTestFinished(() => server.forceShutdown())
  return new Promise((resolve) =>
    server.bindAsync('127.0.0.1:0', grpc.ServerCredentials.createInsecure(), (_, port) => resolve(`127.0.0.1:${port}`)),
  )
}

/** @returns a function for `tx.call` */
export function grpcClient(address: string, methodConfig: object = {}) {
  const client = new grpc.Client(`ipv4:${address}`, grpc.credentials.createInsecure(), {
    'grpc.enable_http_proxy': 0,
    'grpc.service_config': JSON.stringify({ methodConfig: [{ name: [{ service: 'Stock' }], ...methodConfig }] }),
  })
  onTestFinished(() => client.close())
  return (request: string, options: grpc.CallOptions = {}) =>
    ({ ticket, signal, report }: ServiceCall) =>
      new Promise<string | undefined>((resolve, reject) => {
        const metadata = new grpc.Metadata()
        metadata.set('concordat-tx', ticket)
        const call = client.makeUnaryRequest(METHOD, encode, String, request, metadata, options, (error, reply) =>
          error ? reject(error) : resolve(reply),
        )
        call.on('status', (status) => report(status.metadata.get('concordat-joined')))
        signal.addEventListener('abort', () => call.cancel())
      })
}

/** A proxy that refuses its first stream, as a draining server does. gRPC repeats such a call without any retry policy. */
export async function refusingOnce(address: string): Promise<{ address: string; streams: () => number }> {
  const upstream = connect(`http://${address}`).on('error', () => {})
  let streams = 0
  const server = createServer().on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
    stream.on('error', () => {})
    if (++streams === 1) return stream.close(constants.NGHTTP2_REFUSED_STREAM)
    const forwarded = upstream.request(headers).on('error', () => {})
    stream.pipe(forwarded)
    forwarded.on('response', (response) => {
      stream.respond(response, { waitForTrailers: true })
      forwarded.pipe(stream)
    })
    forwarded.on('trailers', (trailers) => stream.on('wantTrailers', () => stream.sendTrailers(trailers)))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(() => {
    upstream.destroy()
    server.close()
  })
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, streams: () => streams }
}
