import net from 'node:net'
import tls from 'node:tls'
import { toError } from '../../base/index.ts'
import { ConnectionLimit } from './connection-limit.ts'
import { ConnectFailedError, TlsFailedError } from './errors.ts'
import type { ByteStream, ConnectOptions, ListenOptions, Network, NetworkListener, TlsOptions } from './network.ts'
import { remoteOf, SocketStream } from './socket-stream.ts'
import { asTlsFailure } from './tls-failure.ts'
import { TlsMaterial } from './tls-material.ts'

/** The interval at which a listener checks its TLS files while no connection arrives. */
const RENEW_MS = 10_000

/**
 * The real network.
 *
 * @param tlsOptions when given, every stream is TLS
 */
export function tcpNetwork(tlsOptions?: TlsOptions): Network {
  return {
    listen: async (options, onStream) => listenTcp({ ...options, tls: options.tls ?? tlsOptions }, onStream),
    connect: async (options) => connectTcp({ ...options, tls: options.tls ?? tlsOptions }),
  }
}

function listenTcp(options: ListenOptions, onStream: (stream: ByteStream) => void): Promise<NetworkListener> {
  const { streamsMax = Number.POSITIVE_INFINITY } = options
  const open = (socket: net.Socket): void => {
    // From here on, the limits of the stream's user apply.
    limit.hold(socket)
    onStream(new SocketStream(socket))
  }
  const server =
    options.tls === undefined
      ? net.createServer({ noDelay: true, pauseOnConnect: true })
      : tlsServer(options.tls, options, open)
  const limit = new ConnectionLimit(server, streamsMax, (remoteAddress) =>
    options.onRefused?.(
      new ConnectFailedError(`the limit of ${streamsMax} open connections is reached`),
      remoteAddress,
    ),
  )
  if (options.tls === undefined) server.on('connection', (socket) => socket.destroyed || open(socket))
  return new Promise((resolve, reject) => {
    server.once('error', (error) => reject(listenFailure(options, error)))
    server.listen({ host: options.host, port: options.port }, () => {
      server.removeAllListeners('error')
      // A later error (for example no file descriptors at accept) concerns a single connection, not the listener.
      server.on('error', (error) => options.onRefused?.(error, 'unknown'))
      resolve({ port: (server.address() as net.AddressInfo).port, close: () => closeServer(server, limit) })
    })
  })
}

/** @param onSecure called after a successful handshake */
function tlsServer(options: TlsOptions, listen: ListenOptions, onSecure: (socket: net.Socket) => void): net.Server {
  if (options.key === undefined || options.cert === undefined) {
    throw new TlsFailedError('a TLS listener needs a private key and a certificate; give both `key` and `cert`')
  }
  const { requestClientCertificate: request = false } = options
  const mutual = request !== false
  if (mutual && options.ca === undefined) {
    throw new TlsFailedError(
      'mutual TLS needs `ca`, the authority that signs client certificates; without it any client gets in',
    )
  }
  const material = TlsMaterial.of(options)
  let installed = material.current
  const server = tls.createServer({
    ...installed,
    requestCert: mutual,
    rejectUnauthorized: request === true,
    noDelay: true,
    ...(listen.tlsHandshakeTimeoutMs !== undefined && { handshakeTimeout: listen.tlsHandshakeTimeoutMs }),
  })
  const renew = (): void => {
    const { current } = material
    if (current === installed) return
    installed = current
    server.setSecureContext(current)
  }
  // Prepended to Node's own listener, so that this connection already uses the current files.
  server.prependListener('connection', () => {
    renew()
    // Node reads this option from the server for each connection.
    if (mutual && listen.isCertificateOptional !== undefined)
      Object.assign(server, { rejectUnauthorized: !listen.isCertificateOptional() })
  })
  // The timer reports a mistake in new files even while no connection arrives.
  const timer = setInterval(renew, RENEW_MS).unref()
  server.once('close', () => clearInterval(timer))
  server.on('secureConnection', (socket) => {
    if (mutual && !socket.authorized && socket.getPeerX509Certificate() !== undefined) {
      listen.onRefused?.(untrusted(socket), remoteOf(socket))
      socket.destroy()
      return
    }
    onSecure(socket)
  })
  server.on('tlsClientError', (error, socket) => {
    listen.onRefused?.(asTlsFailure(error, 'listen') ?? error, remoteOf(tcpSocketOf(socket)))
    socket.destroy()
  })
  return server
}

/** The error for a client whose certificate was not signed by `ca`. A client without a certificate is accepted. */
function untrusted({ authorizationError }: tls.TLSSocket): Error {
  const error = Object.assign(new Error(String(authorizationError)), { code: String(authorizationError) })
  return asTlsFailure(error, 'listen') ?? error
}

/**
 * A closed TLS socket no longer has its address, but the TCP socket below it does, because its address was read before.
 */
function tcpSocketOf(socket: tls.TLSSocket): net.Socket {
  const { _parent: parent } = socket as { readonly _parent?: net.Socket }
  return parent ?? socket
}

function closeServer(server: net.Server, limit: ConnectionLimit): Promise<void> {
  // Unfinished TLS handshakes, which nothing else would end.
  limit.closeIdle()
  return new Promise((resolve) => server.close(() => resolve()))
}

function connectTcp(options: ConnectOptions): Promise<ByteStream> {
  const { host, port, signal } = options
  if (signal?.aborted === true) return Promise.reject(signal.reason)
  const socket =
    options.tls === undefined ? net.connect({ host, port, noDelay: true }) : connectTls(options, options.tls)
  return new Promise((resolve, reject) => {
    const onAbort = () => fail(toError(signal?.reason))
    const onError = (error: Error) => fail(connectFailure(options, error))
    const cleanUp = () => {
      signal?.removeEventListener('abort', onAbort)
      socket.off('error', onError)
    }
    const fail = (error: Error) => {
      cleanUp()
      socket.on('error', () => {}).destroy()
      reject(error)
    }
    signal?.addEventListener('abort', onAbort, { once: true })
    socket.on('error', onError)
    socket.once(options.tls === undefined ? 'connect' : 'secureConnect', () => {
      cleanUp()
      resolve(new SocketStream(socket))
    })
  })
}

function connectTls({ host, port }: ConnectOptions, options: TlsOptions): tls.TLSSocket {
  // SNI does not support IP addresses. The certificate is still checked against the dialled address.
  const serverName = options.serverName ?? (net.isIP(host) === 0 ? host : undefined)
  const secureContext = TlsMaterial.of(options).context
  const socket = tls.connect({ host, port, secureContext, ...(serverName && { servername: serverName }) })
  return socket.setNoDelay(true)
}

function listenFailure({ host, port }: ListenOptions, error: Error): Error {
  return new ConnectFailedError(
    `cannot listen on ${host}:${port}: ${error.message}; is another process using the port, or is the address not this machine's?`,
    { cause: error },
  )
}

function connectFailure(options: ConnectOptions, error: Error): Error {
  const { host, port } = options
  const tlsFailure = options.tls === undefined ? undefined : asTlsFailure(error, 'dial')
  if (tlsFailure !== undefined) return tlsFailure
  // When several addresses were tried, the message of the AggregateError is empty.
  const reason =
    error instanceof AggregateError ? error.errors.map((each) => toError(each).message).join('; ') : error.message
  return new ConnectFailedError(`cannot connect to ${host}:${port}: ${reason}; is the process running there?`, {
    cause: error,
  })
}
