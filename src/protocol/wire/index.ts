/** The binary protocol over TCP and TLS: frames, the handshake, connections and listeners. */
export { decodeFrame, encodeFrame } from './codec.ts'
export type { Connection } from './connection.ts'
export { ConnectionLimit } from './connection-limit.ts'
export { type DialOptions, dial } from './dial.ts'
export {
  ConnectFailedError,
  ConnectionClosedError,
  ConnectTimeoutError,
  FrameTooLargeError,
  HandshakeRejectedError,
  isAccessDenied,
  PeerSilentError,
  ProtocolError,
  RejectionCode,
  TlsFailedError,
} from './errors.ts'
export { FRAME_BODY_BYTES_MAX, SNAPSHOT_CHUNK_BYTES_MAX } from './frame.ts'
export { helloOf, rejectionOf, welcomeOf } from './handshake-codec.ts'
export {
  type ConnectionLimits,
  DEFAULT_CONNECTION_LIMITS,
  DEFAULT_LISTENER_LIMITS,
  type ListenerLimits,
} from './limits.ts'
export { Link, type LinkOptions } from './link.ts'
export { type Listener, type ListenerOptions, listen, type RemoteParty } from './listener.ts'
export * from './messages.ts'
export type {
  ByteStream,
  ConnectOptions,
  Endpoint,
  ListenOptions,
  Network,
  NetworkListener,
  StreamHandlers,
  TlsOptions,
} from './network.ts'
export { parseEndpoint } from './parse-endpoint.ts'
export { tcpNetwork } from './tcp-network.ts'
export { logReloads, TlsMaterial } from './tls-material.ts'
