import type { X509Certificate } from 'node:crypto'
import { ByteWriter, type Clock, CodecError, type Timer } from '../../base/index.ts'
import { decodeFrame, encodeFrame } from './codec.ts'
import { ConnectionClosedError, PeerSilentError, ProtocolError } from './errors.ts'
import { FRAME_BODY_BYTES_MAX, FrameKind, KindGroup } from './frame.ts'
import { type FrameReader, frameKindAt } from './frame-reader.ts'
import { type ConnectionLimits, SILENCE_HEARTBEATS } from './limits.ts'
import type { Hello, Message, Welcome } from './messages.ts'
import type { ByteStream } from './network.ts'

/**
 * A batch of this size is sent before the end of the turn: larger batches save nothing, and growing them costs copies.
 */
const BATCH_BYTES_MAX = 256 * 1024
const BATCH_BYTES_MIN = 512
/** The limit of the initial capacity of a batch. */
const BATCH_BYTES_START_MAX = 64 * 1024
/** Ticks per heartbeat: the resolution at which silence is measured. */
const TICKS_PER_HEARTBEAT = 2
/** A peer sends about one per tick. A flood of them would starve all other connections. */
const HEARTBEATS_PER_TICK_MAX = 1000
/** How long `close` waits for the peer to take the queued bytes. */
const CLOSE_TIMEOUT_MS = 1000

/** The result of the handshake. */
export interface ConnectionStart {
  readonly stream: ByteStream
  readonly reader: FrameReader
  readonly remote: Hello | Welcome
  /** The bits of KindGroup that the remote may send. */
  readonly accepts: number
  readonly limits: ConnectionLimits
  readonly clock: Clock
  /** Called once when the connection is no longer open, so that the listener can count connections. */
  readonly onEnd?: () => void
}

/** The groups of messages that the remote may send, by role and side. Only coordinators exchange Raft messages. */
export function acceptedGroups(role: Hello['role'], side: 'listener' | 'dialer'): number {
  if (role === 'peer') return KindGroup.raft | KindGroup.client | KindGroup.server
  return side === 'listener' ? KindGroup.client : KindGroup.server
}

/**
 * An open connection after its handshake.
 *
 * Messages sent in one turn are written together. Messages that arrive before `onMessage` is set wait for it.
 * Heartbeats are answered here, and the user does not see them.
 */
export class Connection {
  readonly remote: Hello | Welcome
  /** `address:port` of the other end. */
  readonly remoteAddress: string
  /** The common name of the other side's certificate under mutual TLS. */
  readonly certificateName: string | undefined
  /** That certificate. */
  readonly certificate: X509Certificate | undefined
  /** Called when all queued bytes have been sent, after the stream's buffer was full. */
  onDrain: (() => void) | undefined

  readonly #stream: ByteStream
  readonly #reader: FrameReader
  readonly #accepts: number
  readonly #limits: ConnectionLimits
  readonly #clock: Clock
  readonly #heartbeat: Timer
  readonly #onEnd: (() => void) | undefined
  #closeTimer: Timer | undefined
  #state: 'open' | 'closing' | 'closed' = 'open'
  #onMessage: ((message: Message) => void) | undefined
  #onClose: ((reason: Error) => void) | undefined
  /** The reason for the end, once `onClose` was due. */
  #reported: Error | undefined
  #delivering = false
  #silentTicks = 0
  #heartbeatsInTick = 0
  #batch: ByteWriter | undefined
  #batchCapacity = BATCH_BYTES_MIN
  #flushScheduled = false
  readonly #flushLater = () => {
    this.#flushScheduled = false
    this.#flush()
  }

  /** Only `listen` and `dial` create connections. */
  constructor(start: ConnectionStart) {
    this.remote = start.remote
    this.remoteAddress = start.stream.remoteAddress
    this.certificateName = start.stream.certificateName
    this.certificate = start.stream.certificate
    this.#stream = start.stream
    this.#reader = start.reader
    this.#reader.bodyBytesMax = FRAME_BODY_BYTES_MAX
    this.#accepts = start.accepts
    this.#limits = start.limits
    this.#clock = start.clock
    this.#onEnd = start.onEnd
    this.#heartbeat = start.clock.every(start.limits.heartbeatMs / TICKS_PER_HEARTBEAT, () => this.#tick())
    start.stream.receive({
      onData: (chunk) => this.#receive(chunk),
      onDrain: () => this.onDrain?.(),
      onClose: (error) => this.#streamClosed(error),
    })
  }

  /** True until either side closes it. */
  get isOpen(): boolean {
    return this.#state === 'open'
  }

  /** The bytes that have not left this process yet: in this turn's batch, in Node.js and in the system's buffers. */
  get bytesQueued(): number {
    return this.#stream.bytesQueued + (this.#batch?.length ?? 0)
  }

  /** Called with every message, in order. Earlier messages are delivered in the microtask after it is set. */
  get onMessage(): ((message: Message) => void) | undefined {
    return this.#onMessage
  }

  set onMessage(handler: ((message: Message) => void) | undefined) {
    this.#onMessage = handler
    if (this.#reader.bytesPending > 0) queueMicrotask(() => this.#deliver())
  }

  /**
   * Called exactly once with the reason for the end, also after a local `close()`, and also if it is set after the end.
   */
  get onClose(): ((reason: Error) => void) | undefined {
    return this.#onClose
  }

  set onClose(handler: ((reason: Error) => void) | undefined) {
    this.#onClose = handler
    const reason = this.#reported
    if (reason !== undefined && handler !== undefined) queueMicrotask(() => handler(reason))
  }

  /**
   * Queues `message`. All messages of a turn are sent in one write.
   *
   * @returns false when it was NOT queued: the connection is closed, or the queue is full because the peer does not read
   * @throws FrameTooLargeError or CodecError when the message itself is invalid; the turn's other messages are not
   * affected
   */
  send(message: Message): boolean {
    if (this.#state !== 'open' || this.bytesQueued >= this.#limits.queueBytesMax) return false
    this.#encode(message)
    return true
  }

  /**
   * Sends the queued messages and ends the connection. After a second it is destroyed, even if the peer has not taken
   * them.
   */
  close(reason = 'closed by this side'): void {
    if (this.#state !== 'open') return
    this.#flush()
    this.#stream.close()
    this.#closeTimer = this.#clock.after(CLOSE_TIMEOUT_MS, () => this.#stream.destroy())
    this.#end('closing', new ConnectionClosedError(`the connection to ${this.remoteAddress} is closed: ${reason}`))
  }

  #encode(message: Message): void {
    const batch = this.#openBatch()
    const start = batch.length
    try {
      encodeFrame(message, batch)
    } catch (error) {
      // The frames before the invalid one are complete and are sent; the beginning of the invalid one is dropped.
      this.#batch = undefined
      if (start > 0) this.#stream.write(batch.finish().subarray(0, start))
      throw error
    }
    if (batch.length >= BATCH_BYTES_MAX) this.#flush()
  }

  #openBatch(): ByteWriter {
    if (this.#batch !== undefined) return this.#batch
    this.#batch = new ByteWriter(this.#batchCapacity)
    if (!this.#flushScheduled) {
      this.#flushScheduled = true
      // A microtask, not setImmediate, because it does not wait for other sockets. Measured between two processes: 202k
      // instead of 136k round trips per second with 16 in flight, and 322k instead of 219k with 64.
      queueMicrotask(this.#flushLater)
    }
    return this.#batch
  }

  #flush(): void {
    const batch = this.#batch
    if (batch === undefined) return
    this.#batch = undefined
    this.#batchCapacity = Math.min(Math.max(batch.length * 2, BATCH_BYTES_MIN), BATCH_BYTES_START_MAX)
    this.#stream.write(batch.finish())
  }

  #receive(chunk: Buffer): void {
    if (this.#state !== 'open') return
    this.#silentTicks = 0
    this.#reader.push(chunk)
    if (this.#onMessage !== undefined) this.#deliver()
    else if (this.#reader.bytesPending > this.#limits.queueBytesMax)
      this.#fail(new ConnectionClosedError('the other side does not read'))
  }

  #deliver(): void {
    if (this.#delivering) return
    this.#delivering = true
    try {
      while (this.#state === 'open' && this.#onMessage !== undefined) {
        const message = this.#nextMessage()
        if (message === undefined) break
        if (message.kind !== 'ping' && message.kind !== 'pong') this.#onMessage(message)
        else if (++this.#heartbeatsInTick > HEARTBEATS_PER_TICK_MAX)
          this.#fail(new ProtocolError(`${this.remoteAddress} sent a flood of heartbeats; the connection is closed`))
        else if (message.kind === 'ping') this.send({ kind: 'pong', nonce: message.nonce })
      }
    } finally {
      this.#delivering = false
    }
  }

  #nextMessage(): Message | undefined {
    try {
      if (!this.#reader.next()) return undefined
      this.#checkKind()
      return decodeFrame(this.#reader.buffer, this.#reader.start, this.#reader.end)
    } catch (error) {
      if (!(error instanceof CodecError || error instanceof ProtocolError)) throw error
      this.#fail(unreadable(this.remoteAddress, error))
      return undefined
    }
  }

  #checkKind(): void {
    const kind = frameKindAt(this.#reader.buffer, this.#reader.start)
    if (kind === FrameKind.ping || kind === FrameKind.pong || (this.#accepts & (1 << (kind >> 4))) !== 0) return
    throw new ProtocolError(`a frame of kind 0x${kind.toString(16)} is unknown or not allowed from this role`)
  }

  /**
   * Counts ticks instead of comparing times: after a long pause of this process only one tick is late, so the peer is
   * not blamed for it.
   */
  #tick(): void {
    this.#heartbeatsInTick = 0
    this.#silentTicks += 1
    if (this.#silentTicks > SILENCE_HEARTBEATS * TICKS_PER_HEARTBEAT)
      this.#fail(silence(this.remoteAddress, this.#limits))
    else if (this.#silentTicks >= TICKS_PER_HEARTBEAT) this.send({ kind: 'ping', nonce: this.#silentTicks })
  }

  #streamClosed(error: Error | undefined): void {
    const how = error === undefined ? 'the other side closed it' : error.message
    this.#end(
      'closed',
      new ConnectionClosedError(`the connection to ${this.remoteAddress} ended: ${how}`, { cause: error }),
    )
    if (this.#closeTimer !== undefined) this.#clock.cancel(this.#closeTimer)
  }

  #fail(reason: Error): void {
    this.#stream.destroy()
    this.#end('closed', reason)
  }

  #end(state: 'closing' | 'closed', reason: Error): void {
    const wasOpen = this.isOpen
    this.#state = state
    if (!wasOpen) return
    this.#batch = undefined
    this.#clock.cancel(this.#heartbeat)
    this.#onEnd?.()
    // In a microtask, so that the caller's state does not change during its call.
    queueMicrotask(() => {
      this.#reported = reason
      this.#onClose?.(reason)
    })
  }
}

function unreadable(remoteAddress: string, cause: Error): ProtocolError {
  return new ProtocolError(
    `${remoteAddress} sent a malformed frame: ${cause.message}; the connection is closed; does it run a compatible release?`,
    { cause },
  )
}

function silence(remoteAddress: string, { heartbeatMs }: ConnectionLimits): PeerSilentError {
  return new PeerSilentError(
    `${remoteAddress} sent nothing for ${SILENCE_HEARTBEATS * heartbeatMs} ms; it is stopped, overloaded or cut off; the connection is closed`,
  )
}
