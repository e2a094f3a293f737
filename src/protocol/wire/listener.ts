import type { X509Certificate } from 'node:crypto'
import { type Clock, type ClusterId, truncate } from '../../base/index.ts'
import { encodeSingleFrame } from './codec.ts'
import { acceptedGroups, Connection } from './connection.ts'
import { ConnectionClosedError, HandshakeRejectedError, RejectionCode } from './errors.ts'
import { awaitFirstFrame } from './first-frame.ts'
import { FrameKind } from './frame.ts'
import type { FrameReader } from './frame-reader.ts'
import { rejectionOf } from './handshake-codec.ts'
import { DEFAULT_LISTENER_LIMITS, type ListenerLimits } from './limits.ts'
import type { Hello, Rejected, Welcome } from './messages.ts'
import type { ByteStream, Network, NetworkListener, TlsOptions } from './network.ts'
import { RefusalLog, type TransportLogger } from './refusal-log.ts'

/** The verified facts about the other end of a stream. */
export interface RemoteParty {
  /** `address:port`. */
  readonly address: string
  /** The common name of its certificate under mutual TLS. */
  readonly certificateName?: string | undefined
  /** That certificate. */
  readonly certificate?: X509Certificate | undefined
}

export interface ListenerOptions {
  readonly network: Network
  readonly host: string
  /** 0 for any free port; see `Listener.port`. */
  readonly port: number
  readonly tls?: TlsOptions | undefined
  /** See ListenOptions. */
  readonly isCertificateOptional?: () => boolean
  /**
   * When given, a hello for another cluster is refused before `accept` is called, and so is that of a peer that names
   * no cluster.
   */
  readonly clusterId?: ClusterId
  /** Accepts or rejects a hello with a compatible version. Returns a Rejected to refuse it. */
  readonly accept: (hello: Hello, remote: RemoteParty) => Welcome | Rejected
  /** Called after the handshake. Set `onMessage` and `onClose` here. */
  readonly onConnection: (connection: Connection) => void
  readonly clock: Clock
  readonly limits?: Partial<ListenerLimits>
  readonly logger?: TransportLogger
}

export interface Listener {
  readonly port: number
  /** The open connections. */
  readonly connections: ReadonlySet<Connection>
  /** Stops listening and closes every connection. */
  close(): Promise<void>
}

/**
 * Accepts connections of peers, clients and participants on one port.
 *
 * @throws ConnectFailedError when it cannot listen on the port, TlsFailedError when the TLS options are invalid
 */
export async function listen(options: ListenerOptions): Promise<Listener> {
  const limits = { ...DEFAULT_LISTENER_LIMITS, ...options.limits }
  const listener = new StreamListener(options, limits)
  const { network, host, port, tls, isCertificateOptional } = options
  const networkOptions = {
    host,
    port,
    tls,
    isCertificateOptional,
    streamsMax: limits.connectionsMax + limits.peersMax + limits.handshakingMax,
    tlsHandshakeTimeoutMs: limits.handshakeTimeoutMs,
    onRefused: (error: Error, remoteAddress: string) => listener.refused(error, remoteAddress),
  }
  listener.networkListener = await network.listen(networkOptions, (stream) => listener.enter(stream))
  return listener
}

class StreamListener implements Listener {
  readonly connections = new Set<Connection>()
  networkListener: NetworkListener | undefined
  readonly #options: ListenerOptions
  readonly #limits: ListenerLimits
  /** Streams that wait for their handshake, oldest first. */
  readonly #handshaking = new Map<ByteStream, { cancel(): void }>()
  readonly #refusals: RefusalLog
  #peers = 0
  #closed = false

  constructor(options: ListenerOptions, limits: ListenerLimits) {
    this.#options = options
    this.#refusals = new RefusalLog(options.logger, options.clock)
    this.#limits = limits
  }

  get port(): number {
    return this.networkListener?.port ?? this.#options.port
  }

  async close(): Promise<void> {
    this.#closed = true
    for (const stream of [...this.#handshaking.keys()]) this.#drop(stream)
    for (const connection of [...this.connections]) connection.close('the listener is closing')
    await this.networkListener?.close()
  }

  refused(error: Error, remoteAddress: string): void {
    const { code } = error as NodeJS.ErrnoException
    // A health probe connects and disconnects every few seconds, which is not worth a warning.
    const mayBeProbe = error instanceof ConnectionClosedError
    const why = `: ${error.message}${mayBeProbe ? ' (Port checks and `concordat doctor` also close early.)' : ''}`
    // Removes bytes and numbers, which differ each time.
    const kind = error.message.replace(/\(.*?\)|\d+/g, '')
    this.#refusals.add({ level: mayBeProbe ? 'info' : 'warn', remoteAddress, kind, code, why })
  }

  enter(stream: ByteStream): void {
    if (this.#closed) {
      stream.destroy()
      return
    }
    this.#makeRoom()
    const waiting = awaitFirstFrame({
      stream,
      clock: this.#options.clock,
      timeoutMs: this.#limits.handshakeTimeoutMs,
      kinds: [FrameKind.hello],
      onMessage: (message, reader) => this.#answerHello(stream, message as Hello, reader),
      onFailure: (error) => this.#refuse(stream, error),
    })
    this.#handshaking.set(stream, waiting)
  }

  /**
   * A real peer sends its hello within milliseconds, so the stream that has waited longest is the least likely to be
   * one.
   */
  #makeRoom(): void {
    if (this.#handshaking.size < this.#limits.handshakingMax) return
    const [oldest] = this.#handshaking.keys()
    if (oldest === undefined) return
    this.#drop(oldest)
    this.refused(
      new Error('too many connections are waiting for their handshake, and this one has waited longest'),
      oldest.remoteAddress,
    )
  }

  #drop(stream: ByteStream): void {
    this.#handshaking.get(stream)?.cancel()
    this.#handshaking.delete(stream)
    stream.destroy()
  }

  #answerHello(stream: ByteStream, hello: Hello, reader: FrameReader): void {
    this.#handshaking.delete(stream)
    const { remoteAddress: address, certificateName, certificate } = stream
    const answer = this.#rejectionFor(hello) ?? this.#options.accept(hello, { address, certificateName, certificate })
    if (answer.kind === 'rejected') {
      this.#reject(stream, answer, hello)
      return
    }
    stream.write(encodeSingleFrame(answer))
    this.#options.onConnection(this.#open(stream, hello, reader))
  }

  #open(stream: ByteStream, hello: Hello, reader: FrameReader): Connection {
    const { clock } = this.#options
    const peer = hello.role === 'peer' ? 1 : 0
    const onEnd = () => {
      this.connections.delete(connection)
      this.#peers -= peer
    }
    const accepts = acceptedGroups(hello.role, 'listener')
    const connection = new Connection({ stream, reader, remote: hello, accepts, limits: this.#limits, clock, onEnd })
    this.connections.add(connection)
    this.#peers += peer
    return connection
  }

  #rejectionFor(hello: Hello): Rejected | undefined {
    const ours = this.#options.clusterId
    if (ours !== undefined && hello.clusterId !== ours && (hello.clusterId !== undefined || hello.role === 'peer')) {
      return rejectionOf(
        RejectionCode.wrongCluster,
        `this is cluster "${ours}", the hello names ${hello.clusterId ?? 'none'}; check the addresses`,
      )
    }
    if (hello.role === 'peer' && hello.node === undefined) {
      return rejectionOf(RejectionCode.nodeIdentityMissing, 'a peer must say which node it is')
    }
    const full =
      hello.role === 'peer' ? this.#peers >= this.#limits.peersMax : this.#nonPeers >= this.#limits.connectionsMax
    return full
      ? rejectionOf(RejectionCode.tooManyConnections, 'the connection limit is reached; try again later')
      : undefined
  }

  get #nonPeers(): number {
    return this.connections.size - this.#peers
  }

  #refuse(stream: ByteStream, error: Error): void {
    this.#handshaking.delete(stream)
    if (error instanceof HandshakeRejectedError) {
      this.#reject(stream, rejectionOf(error.peerCode, error.message))
      return
    }
    this.refused(error, stream.remoteAddress)
    stream.destroy()
  }

  #reject(stream: ByteStream, answer: Rejected, hello?: Hello): void {
    const { clock } = this.#options
    const { code, message } = answer
    const details = { name: hello && truncate(hello.name, 200), role: hello?.role }
    const why = ` with ${code}: ${truncate(message, 1_000)}`
    this.#refusals.add({ level: 'warn', remoteAddress: stream.remoteAddress, kind: code, code, why, details })
    stream.write(encodeSingleFrame(answer))
    stream.close()
    // The stream counts against `handshakingMax` until the peer has read the answer and disconnected.
    const timer = clock.after(this.#limits.handshakeTimeoutMs, () => stream.destroy())
    const cancel = () => {
      clock.cancel(timer)
      this.#handshaking.delete(stream)
    }
    this.#handshaking.set(stream, { cancel })
    stream.receive({ onData: () => {}, onClose: cancel })
  }
}
