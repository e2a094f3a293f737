// gRPC directly on node:http2, which takes little more than a five-byte prefix on each message. @grpc/grpc-js 1.14 cannot cancel a connection
// attempt, so a process would stay alive for two minutes while a member's machine is down. etcd's JSON gateway needs a second connection inside
// etcd and a third more bytes, does not identify users by certificate, and can be disabled.

import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type IncomingHttpHeaders,
} from 'node:http2'
import { type Clock, toError } from '../../../base/index.ts'
import { TlsMaterial, type TlsOptions } from '../../../protocol/wire/index.ts'
import { GrpcError, GrpcStatus } from './grpc-error.ts'
import { FrameDecoder, frame } from './grpc-frames.ts'

/** The HTTP/2 receive window of each stream and of the connection. The defaults of 64 KiB are slow. */
const WINDOW_BYTES = 8 * 1024 * 1024

/**
 * - `unary`: one request and one answer.
 * - `exchange`: the same on a streaming method. The request stream stays open until the answer has arrived, because
 *   grpc-proxy cancels the call when it ends.
 * - `stream`: one request and many answers.
 */
export type CallKind = 'unary' | 'exchange' | 'stream'

export interface GrpcStreamHandlers {
  readonly onMessage: (message: Buffer) => void
  /** Called once, as the last event, unless the caller closed the stream. */
  readonly onEnd: (error: GrpcError) => void
}

/** A call with many answers. */
export interface ResponseStream {
  /** Flow control for the responses. */
  pause(): void
  resume(): void
  close(): void
}

/**
 * One connection to one member of etcd: gRPC over Node's own HTTP/2.
 *
 * Callers may close a stream or the connection at any time. But they often run inside a callback of the HTTP/2 parser,
 * directly or as a promise continuation, and destroying the session there has corrupted the heap. So this
 * class tears things down only in a later turn of the event loop.
 */
export class GrpcConnection {
  readonly endpoint: string
  readonly #clock: Clock
  readonly #session: ClientHttp2Session
  /** Destroys the socket. The session only ends it, which waits for minutes while the member's machine is down. */
  readonly #socketAbort = new AbortController()
  #failure: GrpcError | undefined

  /** Connects in the background; calls wait for it. @param endpoint an `http:` or `https:` URL */
  constructor(endpoint: string, tls: TlsOptions | undefined, clock: Clock) {
    this.endpoint = endpoint
    this.#clock = clock
    const options = {
      settings: { initialWindowSize: WINDOW_BYTES, enablePush: false },
      signal: this.#socketAbort.signal,
      ...(tls === undefined ? {} : TlsMaterial.of(tls).current),
    }
    this.#session = connect(endpoint, options)
    this.#session.once('connect', () => {
      // Node also reports the connect of a session that was closed meanwhile, and this call would throw.
      if (!this.#session.destroyed) this.#session.setLocalWindowSize(WINDOW_BYTES)
    })
    this.#session.on('error', (error) => this.#fail(error.message, error))
    this.#session.once('goaway', () => this.#fail('it closes the connection'))
    this.#session.once('close', () => this.#fail('the connection ended'))
  }

  /** False once calls can only fail. */
  get isUsable(): boolean {
    return this.#failure === undefined
  }

  /** A call with one answer. @throws GrpcError */
  call(path: string, request: Uint8Array, timeoutMs: number, kind: CallKind = 'unary'): Promise<Buffer> {
    return new Promise((resolve, reject) => {
      let answer: Buffer | undefined
      const stream = this.#open(path, request, kind, {
        onMessage: (message) => {
          answer = message
          if (kind === 'exchange') resolve(message)
        },
        onEnd: (error) => {
          this.#clock.cancel(timer)
          if (error.status === 0 && answer !== undefined) resolve(answer)
          else reject(error.status === 0 ? this.#error(GrpcStatus.unavailable, 'the answer is empty') : error)
        },
      })
      const timer = this.#clock.after(timeoutMs, () => {
        stream.close()
        reject(this.#error(GrpcStatus.deadlineExceeded, `no answer within ${timeoutMs} ms`))
      })
    })
  }

  /** A call with many answers. */
  stream(path: string, request: Uint8Array, handlers: GrpcStreamHandlers): ResponseStream {
    return this.#open(path, request, 'stream', handlers)
  }

  close(): void {
    this.#fail('this side closed the connection')
  }

  #open(path: string, request: Uint8Array, kind: CallKind, { onMessage, onEnd }: GrpcStreamHandlers): ResponseStream {
    let isOver = false
    const end = (error: GrpcError): void => {
      if (isOver) return
      isOver = true
      onEnd(error)
    }
    const stream = this.#request(path, end)
    if (stream === undefined) return { pause: () => {}, resume: () => {}, close: () => {} }
    const cancel = (): void => void setImmediate(() => stream.close(constants.NGHTTP2_CANCEL))
    const decoder = new FrameDecoder()
    // The status arrives before the last data is read, so the call ends only with the stream.
    let status: GrpcError | undefined
    stream.on('response', (headers) => {
      if (headers['grpc-status'] !== undefined) status = this.#statusOf(headers)
      else if (headers[':status'] !== 200) status = this.#error(GrpcStatus.unavailable, `HTTP ${headers[':status']}`)
    })
    stream.on('trailers', (headers) => {
      status = this.#statusOf(headers)
    })
    stream.on('end', () => status !== undefined && end(status))
    stream.on('error', (error) => end(this.#error(GrpcStatus.unavailable, error.message, error)))
    stream.on('close', () => end(this.#failure ?? this.#error(GrpcStatus.unavailable, 'the call ended early')))
    stream.on('data', (bytes: Buffer) => {
      try {
        for (const message of decoder.push(bytes)) {
          if (isOver) break
          onMessage(message)
          if (kind === 'exchange') stream.end()
        }
      } catch (error) {
        cancel()
        end(error instanceof GrpcError ? error : this.#error(GrpcStatus.unavailable, toError(error).message))
      }
    })
    if (kind === 'unary') stream.end(frame(request))
    else stream.write(frame(request))
    return {
      pause: () => stream.pause(),
      resume: () => stream.resume(),
      close: () => {
        isOver = true
        cancel()
      },
    }
  }

  /** Undefined when the connection is gone; then `end` is called later. */
  #request(path: string, end: (error: GrpcError) => void): ClientHttp2Stream | undefined {
    try {
      if (this.#failure !== undefined) throw this.#failure
      return this.#session.request({
        ':method': 'POST',
        ':path': path,
        'content-type': 'application/grpc',
        te: 'trailers',
        // A member that lost its leader ends a watch instead of staying silent.
        hasleader: 'true',
      })
    } catch (error) {
      const { message } = toError(error)
      queueMicrotask(() => end(this.#failure ?? this.#error(GrpcStatus.unavailable, message)))
      return undefined
    }
  }

  #statusOf(headers: IncomingHttpHeaders): GrpcError {
    const status = Number(headers['grpc-status'])
    const message = String(headers['grpc-message'] ?? '')
    return this.#error(status, decoded(message))
  }

  #fail(what: string, cause?: Error): void {
    if (this.#failure !== undefined) return
    this.#failure = this.#error(GrpcStatus.unavailable, what, cause)
    setImmediate(() => {
      this.#session.destroy()
      this.#socketAbort.abort()
    })
  }

  #error(status: number, what: string, cause?: Error): GrpcError {
    return new GrpcError(status, `etcd at ${this.endpoint}: ${what}`, cause === undefined ? {} : { cause })
  }
}

/** gRPC percent-encodes messages; a server that does it wrongly must not hide its error. */
function decoded(message: string): string {
  try {
    return decodeURIComponent(message)
  } catch {
    return message
  }
}
