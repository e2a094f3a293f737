/**
 * `exit`: the process ended by itself. `killed`: kill -9, and its sockets are reset. `power`: other machines receive
 * nothing.
 */
export type Death = 'exit' | 'killed' | 'power'

/**
 * Connections that carry values instead of bytes, reliably and in order, like TCP. They have latency, and are subject
 * to every network fault and to the death of either process. Do not change a value after it was sent.
 */
export interface Channels {
  /** Accepts connections under a name. Each name has one listener, which ends with the process. */
  listen(address: string, onChannel: (channel: Channel) => void): void
  /**
   * Rejects with an Error whose `code` is ECONNREFUSED when no process listens there, or ETIMEDOUT when there is no
   * answer.
   */
  connect(address: string): Promise<Channel>
}

export interface Channel {
  readonly isOpen: boolean
  /** Does nothing when the channel is closed. The value may not arrive. */
  send(value: unknown): void
  /** Set both handlers before the turn ends. */
  onMessage: ((value: unknown) => void) | undefined
  /**
   * Called once when the other side has closed (`undefined`), died or was cut off (an Error with code ECONNRESET). Not
   * called after `close` on this side.
   */
  onClose: ((error: Error | undefined) => void) | undefined
  close(): void
}
