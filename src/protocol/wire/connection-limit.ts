import type { Server, Socket } from 'node:net'
import { remoteOf } from './socket-stream.ts'

interface Entry {
  readonly key: string
  readonly socket: Socket
  /** The number of `hold` calls that are not released. */
  holds: number
}

/**
 * Limits a server's connections by closing the one that has been idle longest. `server.maxConnections` refuses the
 * newest one instead, so that anyone who reaches the port can lock all callers out with silent connections.
 */
export class ConnectionLimit {
  /** By their addresses, which a TLS socket shares with the TCP socket below it. */
  readonly #open = new Map<string, Entry>()
  /** Those without a hold, longest idle first. */
  readonly #idle = new Set<Entry>()

  /** @param onClosed called for each connection that is closed to stay within the limit */
  constructor(server: Server, connectionsMax: number, onClosed?: (remoteAddress: string) => void) {
    server.prependListener('connection', (socket: Socket) => {
      const entry = { key: keyOf(socket), socket, holds: 0 }
      this.#open.set(entry.key, entry)
      this.#idle.add(entry)
      socket.once('close', () => this.#forget(entry))
    })
    // After the server's own listener, which expects an open socket.
    server.on('connection', () => {
      if (this.#open.size <= connectionsMax) return
      // If all others are held, this is the new connection.
      const [oldest] = this.#idle
      if (oldest === undefined) return
      onClosed?.(remoteOf(oldest.socket))
      this.#close(oldest)
    })
  }

  /** Protects a connection that is in use. @returns a function that releases it */
  hold(socket: Socket): () => void {
    const entry = this.#open.get(keyOf(socket))
    if (entry === undefined) return () => {}
    entry.holds += 1
    this.#idle.delete(entry)
    return () => {
      entry.holds -= 1
      if (entry.holds === 0 && !entry.socket.destroyed) this.#idle.add(entry)
    }
  }

  closeIdle(): void {
    for (const entry of this.#idle) this.#close(entry)
  }

  #close(entry: Entry): void {
    this.#forget(entry)
    entry.socket.destroy()
  }

  #forget(entry: Entry): void {
    this.#idle.delete(entry)
    if (this.#open.get(entry.key) === entry) this.#open.delete(entry.key)
  }
}

function keyOf(socket: Socket): string {
  return `${remoteOf(socket)} ${socket.localAddress}`
}
