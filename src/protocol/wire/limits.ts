/** The limits of one connection. */
export interface ConnectionLimits {
  /**
   * Limit of the bytes that wait for the peer. Above it, `send` returns false. A single frame may exceed it. Default 16
   * MiB.
   */
  readonly queueBytesMax: number
  /**
   * After this time without a byte from the peer, a ping is sent; after three times as long, the connection is closed.
   * Default 1000.
   */
  readonly heartbeatMs: number
  /** The limit for TCP connect and TLS handshake together. Default 5000. */
  readonly connectTimeoutMs: number
  /** The limit from the open stream to the answer to the hello. Default 5000. */
  readonly handshakeTimeoutMs: number
}

/** The limits of one listener. */
export interface ListenerLimits extends ConnectionLimits {
  /**
   * Limit of the connections of clients and participants. Further ones are refused with TOO_MANY_CONNECTIONS. Default
   * 4096.
   */
  readonly connectionsMax: number
  /**
   * Limit of the connections of coordinators, counted separately so that clients can never keep a peer out. Default 64.
   */
  readonly peersMax: number
  /** Limit of the connections without a hello yet. The oldest one is closed to make room for the next. Default 256. */
  readonly handshakingMax: number
}

/** The number of silent heartbeats after which a connection is closed. */
export const SILENCE_HEARTBEATS = 3

export const DEFAULT_CONNECTION_LIMITS: ConnectionLimits = {
  queueBytesMax: 16 * 1024 * 1024,
  heartbeatMs: 1000,
  connectTimeoutMs: 5000,
  handshakeTimeoutMs: 5000,
}

export const DEFAULT_LISTENER_LIMITS: ListenerLimits = {
  ...DEFAULT_CONNECTION_LIMITS,
  connectionsMax: 4096,
  peersMax: 64,
  handshakingMax: 256,
}
