import { type Clock, toError } from '../../base/index.ts'
import { encodeSingleFrame } from './codec.ts'
import { acceptedGroups, Connection } from './connection.ts'
import { ConnectTimeoutError, HandshakeRejectedError, ProtocolError, RejectionCode, TlsFailedError } from './errors.ts'
import { awaitFirstFrame } from './first-frame.ts'
import { FrameKind } from './frame.ts'
import type { FrameReader } from './frame-reader.ts'
import { type ConnectionLimits, DEFAULT_CONNECTION_LIMITS } from './limits.ts'
import type { Hello, Message, Welcome } from './messages.ts'
import type { ByteStream, Network, TlsOptions } from './network.ts'

export interface DialOptions {
  readonly network: Network
  readonly host: string
  readonly port: number
  readonly tls?: TlsOptions | undefined
  /**
   * The hello to send. A function is called once the stream is open, so that the hello's content is not outdated after
   * a slow connect.
   */
  readonly hello: Hello | (() => Hello)
  readonly clock: Clock
  readonly limits?: Partial<ConnectionLimits>
  /** Cancels the attempt; the promise rejects with the signal's reason. Has no effect once the connection is open. */
  readonly signal?: AbortSignal
}

/**
 * Opens a connection: TCP (and TLS), then hello and welcome.
 *
 * @throws ConnectFailedError, ConnectTimeoutError, TlsFailedError, HandshakeRejectedError, ProtocolError (the other
 * side is not Concordat), ConnectionClosedError (the other side closed the connection), or the reason of `signal`
 */
export async function dial(options: DialOptions): Promise<Connection> {
  const limits = { ...DEFAULT_CONNECTION_LIMITS, ...options.limits }
  const stream = await connect(options, limits)
  try {
    return await handshake(stream, options, limits)
  } catch (error) {
    stream.destroy()
    throw error
  }
}

async function connect(options: DialOptions, limits: ConnectionLimits): Promise<ByteStream> {
  const { network, host, port, tls, clock, signal } = options
  signal?.throwIfAborted()
  const giveUp = new AbortController()
  const timer = clock.after(limits.connectTimeoutMs, () => giveUp.abort(connectTimeout(options, limits)))
  const onAbort = () => giveUp.abort(signal?.reason)
  signal?.addEventListener('abort', onAbort, { once: true })
  try {
    return await network.connect({ host, port, tls, signal: giveUp.signal })
  } finally {
    clock.cancel(timer)
    signal?.removeEventListener('abort', onAbort)
  }
}

const TOKEN_NEEDS_TLS =
  'a token is sent over TLS or within this machine only, and nothing was sent; give `tls` with `ca`'

async function handshake(stream: ByteStream, options: DialOptions, limits: ConnectionLimits): Promise<Connection> {
  const { clock, signal } = options
  const hello = typeof options.hello === 'function' ? options.hello() : options.hello
  if (hello.token !== undefined && stream.isPrivate !== true) throw new TlsFailedError(TOKEN_NEEDS_TLS)
  return new Promise((resolve, reject) => {
    const onAbort = () => conclude(() => reject(toError(signal?.reason)))
    const conclude = (finish: () => void) => {
      waiting.cancel()
      signal?.removeEventListener('abort', onAbort)
      finish()
    }
    const waiting = awaitFirstFrame({
      stream,
      clock,
      timeoutMs: limits.handshakeTimeoutMs,
      kinds: [FrameKind.welcome, FrameKind.rejected],
      onMessage: (message, reader) => conclude(() => open(message, reader)),
      onFailure: (error) => conclude(() => reject(error)),
    })
    const open = (message: Message, reader: FrameReader) => {
      const error = handshakeErrorOf(message, hello)
      if (error !== undefined) return reject(error)
      const remote = message as Welcome
      resolve(new Connection({ stream, reader, remote, accepts: acceptedGroups(hello.role, 'dialer'), limits, clock }))
    }
    signal?.addEventListener('abort', onAbort, { once: true })
    stream.write(encodeSingleFrame(hello))
  })
}

function handshakeErrorOf(message: Message, hello: Hello): Error | undefined {
  if (message.kind === 'rejected') return new HandshakeRejectedError(message.code, message.message)
  if (message.kind !== 'welcome') return new ProtocolError(`expected a welcome, but received ${message.kind}`)
  if (hello.clusterId === undefined || hello.clusterId === message.clusterId) return undefined
  return new HandshakeRejectedError(
    RejectionCode.wrongCluster,
    `expected cluster "${hello.clusterId}", but found "${message.clusterId}"; check the addresses`,
  )
}

function connectTimeout({ host, port }: DialOptions, limits: ConnectionLimits): ConnectTimeoutError {
  return new ConnectTimeoutError(
    `${host}:${port} did not accept the connection within ${limits.connectTimeoutMs} ms; is the machine up and the port open?`,
  )
}
