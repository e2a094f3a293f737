import { ConcordatError } from '../../base/index.ts'

/** No connection was possible: nothing listens there, or the name or the route is wrong. */
export class ConnectFailedError extends ConcordatError {
  readonly code = 'CONNECT_FAILED'
  override readonly retryable = true
}

/** The other side did not accept the connection, or did not answer the hello, in time. */
export class ConnectTimeoutError extends ConcordatError {
  readonly code = 'CONNECT_TIMEOUT'
  override readonly retryable = true
}

/** The TLS handshake failed: a certificate is missing, expired or not trusted, or one side does not use TLS. */
export class TlsFailedError extends ConcordatError {
  readonly code = 'TLS_FAILED'
}

/** The other side understood the hello and refused it. `peerCode` says why (see docs/internals/wire.md). */
export class HandshakeRejectedError extends ConcordatError {
  readonly code = 'HANDSHAKE_REJECTED'
  override readonly retryable: boolean
  /** The refusal's stable code, for example `WRONG_CLUSTER`. */
  readonly peerCode: string

  constructor(peerCode: string, message: string, options?: ErrorOptions) {
    super(`the connection was refused with ${peerCode}: ${message}`, options)
    this.peerCode = peerCode
    this.retryable = TRANSIENT_REJECTIONS.has(peerCode)
  }
}

/** Whether the other side refused the hello because of the certificate or token. */
export function isAccessDenied(error: unknown): error is HandshakeRejectedError {
  return error instanceof HandshakeRejectedError && error.peerCode === 'ACCESS_DENIED'
}

/** The other side violated the protocol, or is not Concordat at all. The connection was closed. */
export class ProtocolError extends ConcordatError {
  readonly code = 'PROTOCOL_VIOLATION'
}

/**
 * The other side was silent for three heartbeats: it is stopped, has crashed or is unreachable. The connection was
 * closed.
 */
export class PeerSilentError extends ConcordatError {
  readonly code = 'PEER_SILENT'
  override readonly retryable = true
}

/**
 * The connection ended: either side closed it, or the network failed. Messages in flight may or may not have arrived.
 */
export class ConnectionClosedError extends ConcordatError {
  readonly code = 'CONNECTION_CLOSED'
  override readonly retryable = true
}

/** A message exceeds the limit of a frame. It was not sent. */
export class FrameTooLargeError extends ConcordatError {
  readonly code = 'FRAME_TOO_LARGE'
}

/** The codes with which a listener itself refuses a hello. `accept` may return others. */
export const RejectionCode = {
  /** The hello names another cluster. */
  wrongCluster: 'WRONG_CLUSTER',
  /** Another major version, or a minor version that is too old. */
  protocolVersion: 'PROTOCOL_VERSION',
  /** Role `peer` without the identity of a node. */
  nodeIdentityMissing: 'NODE_IDENTITY_MISSING',
  /** The listener's limit of connections is reached; try again later. */
  tooManyConnections: 'TOO_MANY_CONNECTIONS',
  /** The port belongs to a coordinator instead of a key-value store, or the other way round. */
  wrongService: 'WRONG_SERVICE',
  /** Another key-value store listens here. */
  wrongParticipant: 'WRONG_PARTICIPANT',
} as const

/** Temporary rejections; all others need an operator. */
const TRANSIENT_REJECTIONS: ReadonlySet<string> = new Set([
  RejectionCode.tooManyConnections,
  'SHUTTING_DOWN',
  'NODE_RUNS_TWICE',
])
