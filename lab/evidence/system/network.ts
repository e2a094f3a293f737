import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { CommitReader, type CommitStep } from './commit-reader.ts'

export interface Partition {
  /** Whether it affects a connection that `from` has opened. */
  separates(from: string, to: string): boolean
  /** With `replies`, the server still receives requests and carries them out. */
  readonly holds: 'both' | 'replies'
}

interface Connection {
  from: string
  readonly to: string
  readonly sockets: readonly Socket[]
  /** The writes and closes that a partition has stopped, in their order. */
  readonly held: (() => void)[]
}

interface Trigger {
  matches(from: string, to: string, step: CommitStep): boolean
  fire(from: string): void
}

/**
 * TCP proxies on loopback between named processes, which need no privileges. A partition holds back bytes and closes alike, so neither side
 * learns anything about the other, as when packets are dropped.
 */
export class Network {
  readonly #servers: Server[] = []
  readonly #connections = new Set<Connection>()
  #partition: Partition | undefined
  #trigger: Trigger | undefined

  /** @param from the client's name, or how to derive it from its first bytes. @returns the proxy's port */
  async listen(from: string | ((first: Buffer) => string), to: string, port: number): Promise<number> {
    const server = createServer({ noDelay: true }, (client) => this.#join(client, from, to, port))
    this.#servers.push(server)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return (server.address() as AddressInfo).port
  }

  /** Fires once, before the matching request is passed on. Undefined removes the trigger. */
  arm(trigger: Trigger | undefined): void {
    this.#trigger = trigger
  }

  cut(partition: Partition): void {
    this.#partition = partition
  }

  /** @param end whether held bytes arrive late, or are lost with their connections. @returns the number of connections that held any */
  heal(end: 'deliver' | 'reset'): number {
    this.#partition = undefined
    const stalled = [...this.#connections].filter(({ held }) => held.length > 0)
    for (const connection of stalled) {
      const held = connection.held.splice(0)
      if (end === 'deliver') for (const pass of held) pass()
      else for (const socket of connection.sockets) socket.destroy()
      this.#forgetIfClosed(connection)
    }
    return stalled.length
  }

  close(): void {
    for (const server of this.#servers) server.close()
    for (const { sockets } of this.#connections) for (const socket of sockets) socket.destroy()
  }

  #join(client: Socket, from: string | ((first: Buffer) => string), to: string, port: number): void {
    const server = connect({ host: '127.0.0.1', port, noDelay: true })
    const connection: Connection = {
      from: typeof from === 'string' ? from : '',
      to,
      sockets: [client, server],
      held: [],
    }
    this.#connections.add(connection)
    if (typeof from !== 'string') {
      client.once('data', (first: Buffer) => {
        connection.from = from(first)
      })
    }
    const reader = new CommitReader(to === 'PostgreSQL')
    client.on('data', (request: Buffer) => {
      const [trigger, step] = [this.#trigger, reader.read(request)]
      if (step === undefined || trigger?.matches(connection.from, to, step) !== true) return
      this.#trigger = undefined
      trigger.fire(connection.from)
    })
    this.#relay(connection, client, server, 'request')
    this.#relay(connection, server, client, 'reply')
  }

  #relay(connection: Connection, source: Socket, sink: Socket, direction: 'request' | 'reply'): void {
    const pass = (action: () => void): void => {
      const partition = this.#partition
      const isHeld =
        partition?.separates(connection.from, connection.to) && (partition.holds === 'both' || direction === 'reply')
      if (isHeld) connection.held.push(action)
      else action()
    }
    source.on('error', () => {})
    source.on('data', (bytes: Buffer) => pass(() => sink.writable && sink.write(bytes)))
    source.on('close', () => {
      pass(() => sink.end())
      this.#forgetIfClosed(connection)
    })
  }

  #forgetIfClosed(connection: Connection): void {
    if (connection.sockets.every(({ destroyed }) => destroyed)) this.#connections.delete(connection)
  }
}
