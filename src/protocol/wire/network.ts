import type { X509Certificate } from 'node:crypto'

/** An address to listen on or to connect to. */
export interface Endpoint {
  /** A name or an address; IPv6 addresses need no brackets. */
  readonly host: string
  /** When listening, 0 means any free port. */
  readonly port: number
}

/** The events of a stream. */
export interface StreamHandlers {
  /** The chunk belongs to the receiver: the network never writes into it again. */
  readonly onData: (chunk: Buffer) => void
  /** Called once, as the last event. Undefined for a normal end. */
  readonly onClose: (error: Error | undefined) => void
  /** All queued bytes have been sent. */
  readonly onDrain?: () => void
}

/** An ordered, reliable stream of bytes to one other party, like TCP. */
export interface ByteStream {
  /** `address:port` of the other end. */
  readonly remoteAddress: string
  /** The common name in the other side's certificate, when TLS verified one. */
  readonly certificateName: string | undefined
  /** That certificate. */
  readonly certificate?: X509Certificate | undefined
  /** True if the stream uses TLS, or does not leave this machine. */
  readonly isPrivate?: boolean
  /** Bytes passed to `write` that have not been sent yet. Only this number reveals a peer that stopped reading. */
  readonly bytesQueued: number
  /** Sends all later events to `handlers`. The first call starts the flow; no earlier bytes are lost. */
  receive(handlers: StreamHandlers): void
  /** Queues `buffer`, which must not be changed afterwards. Returns false when the caller should wait for `onDrain`. */
  write(buffer: Buffer): boolean
  /** Sends the queued bytes, then ends the stream. */
  close(): void
  /** Ends the stream at once; queued bytes are lost. */
  destroy(): void
}

export interface NetworkListener {
  readonly port: number
  /** Accepts no more streams. Existing ones continue. */
  close(): Promise<void>
}

export interface ListenOptions extends Endpoint {
  /** Replaces the network's own TLS settings. */
  readonly tls?: TlsOptions | undefined
  /** Asked for each connection under mutual TLS. Default: `tls.requestClientCertificate` is `optional`. */
  readonly isCertificateOptional?: (() => boolean) | undefined
  /** Limit of simultaneous streams. The oldest unfinished TLS handshake is closed to make room for a new one. */
  readonly streamsMax?: number
  /** How long a TLS handshake may take. */
  readonly tlsHandshakeTimeoutMs?: number
  /** Called when a connection was refused: no TLS, an invalid certificate, too many connections. */
  readonly onRefused?: (error: Error, remoteAddress: string) => void
}

export interface ConnectOptions extends Endpoint {
  /** Replaces the network's own TLS settings. */
  readonly tls?: TlsOptions | undefined
  /**
   * Cancels the attempt; the promise rejects with the signal's reason. A caller uses it to set a timeout by its own
   * clock.
   */
  readonly signal?: AbortSignal
}

/** The seam to the network: TCP and TLS in production, memory in tests and in the simulator. */
export interface Network {
  listen(options: ListenOptions, onStream: (stream: ByteStream) => void): Promise<NetworkListener>
  /** @throws ConnectFailedError, TlsFailedError, or the signal's reason */
  connect(options: ConnectOptions): Promise<ByteStream>
}

/**
 * TLS 1.3. Each of `key`, `cert` and `ca` is a PEM string or the path of a PEM file, which is read again when it
 * changes.
 */
export interface TlsOptions {
  /** The private key. Needed to listen, and to dial a listener that requests a certificate. */
  readonly key?: string | Buffer | undefined
  /** The certificate chain of `key`. */
  readonly cert?: string | Buffer | undefined
  /** The trusted authorities, instead of those that Node.js trusts. */
  readonly ca?: string | Buffer | undefined
  /**
   * Mutual TLS: accepts only dialers with a certificate signed by `ca`. `optional`: also accepts dialers without a
   * certificate.
   */
  readonly requestClientCertificate?: boolean | 'optional'
  /** The name expected in the listener's certificate, instead of the dialled host. */
  readonly serverName?: string
  /** Called after changed files were read. With an error, they are unusable and the old ones remain in use. */
  readonly onReload?: (error: Error | undefined) => void
}
