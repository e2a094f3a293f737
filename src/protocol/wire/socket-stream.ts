import type { X509Certificate } from 'node:crypto'
import type net from 'node:net'
import tls from 'node:tls'
import type { ByteStream, StreamHandlers } from './network.ts'
import { asTlsFailure } from './tls-failure.ts'

const NO_HANDLERS: StreamHandlers = { onData: () => {}, onClose: () => {} }

/** A TCP or TLS socket as a ByteStream. */
export class SocketStream implements ByteStream {
  readonly remoteAddress: string
  readonly certificateName: string | undefined
  readonly certificate: X509Certificate | undefined
  readonly isPrivate: boolean
  readonly #socket: net.Socket
  #handlers = NO_HANDLERS
  #flowing = false
  #error: Error | undefined
  #closed = false

  constructor(socket: net.Socket) {
    this.#socket = socket
    this.remoteAddress = remoteOf(socket)
    const isTls = socket instanceof tls.TLSSocket
    this.certificateName = isTls ? commonName(socket) : undefined
    this.certificate = isTls && socket.authorized ? socket.getPeerX509Certificate() : undefined
    this.isPrivate = isTls || /^(::1|(::ffff:)?127\..*)$/.test(socket.remoteAddress ?? '')
    // Paused until its user takes the data. An earlier error is kept until then.
    socket.pause()
    socket.on('error', (error) => {
      this.#error = asStreamError(socket, error)
    })
    socket.on('close', () => {
      this.#closed = true
      if (this.#flowing) this.#handlers.onClose(this.#error)
    })
  }

  get bytesQueued(): number {
    return this.#socket.writableLength
  }

  receive(handlers: StreamHandlers): void {
    this.#handlers = handlers
    if (this.#flowing) return
    this.#flowing = true
    if (this.#closed) {
      queueMicrotask(() => this.#handlers.onClose(this.#error))
      return
    }
    this.#socket.on('data', (chunk: Buffer) => this.#handlers.onData(chunk))
    this.#socket.on('drain', () => this.#handlers.onDrain?.())
    this.#socket.resume()
  }

  write(buffer: Buffer): boolean {
    return this.#socket.write(buffer)
  }

  close(): void {
    this.#socket.end()
  }

  destroy(): void {
    this.#socket.destroy()
  }
}

/** `address:port` of the other end. A socket that was reset before this call has none. */
export function remoteOf({
  remoteAddress,
  remotePort,
}: {
  readonly remoteAddress?: string | undefined
  readonly remotePort?: number | undefined
}): string {
  if (remoteAddress === undefined) return 'an unknown address'
  return remoteAddress.includes(':') ? `[${remoteAddress}]:${remotePort}` : `${remoteAddress}:${remotePort}`
}

function commonName(socket: tls.TLSSocket): string | undefined {
  if (!socket.authorized) return undefined
  // According to the types of Node.js there always is a certificate; without one it is an empty object.
  const subject = socket.getPeerCertificate().subject as { CN?: string | string[] } | undefined
  const name = subject?.CN
  return Array.isArray(name) ? name[0] : name
}

/**
 * With TLS 1.3 a listener refuses a client's certificate after the client's handshake is done, so the alert arrives as
 * an error of the open stream.
 */
function asStreamError(socket: net.Socket, error: Error): Error {
  const { code } = error as NodeJS.ErrnoException
  if (!(socket instanceof tls.TLSSocket) || code === 'ECONNRESET') return error
  return asTlsFailure(error, 'dial') ?? error
}
