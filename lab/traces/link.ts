import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { Fault } from './scenario.ts'

export interface LinkTarget {
  readonly url: string
  /** Has the server end the session that connects from this port. */
  terminate(port: number): Promise<void>
  /** For a new connection: a function that may delay each of its requests. */
  gate?(): (request: Buffer) => Promise<void>
}

interface Connection {
  readonly client: Socket
  readonly closed: Promise<unknown>
  /** Whether the client waits for the server, or for a message that a fault has delayed. */
  state: 'idle' | 'waiting' | 'delayed'
}

/** A TCP proxy between one replica and one database. A message is whatever one read from a socket returns. */
export class Link {
  /** Counts connections and messages. */
  traffic = 0
  readonly #target: LinkTarget
  readonly #onCrash: () => void
  readonly #server = createServer({ noDelay: true }, (client) => this.#relay(client))
  readonly #connections = new Set<Connection>()
  #state: 'up' | 'down' | 'dead' = 'up'
  #armed: Fault | undefined
  #released = Promise.withResolvers<void>()

  constructor(target: LinkTarget, onCrash: () => void) {
    this.#target = target
    this.#onCrash = onCrash
  }

  /** @returns the URL of the database behind the proxy */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    const url = new URL(this.#target.url)
    url.port = String((this.#server.address() as AddressInfo).port)
    return url.href
  }

  /** Whether a client waits in this state. */
  has(state: Connection['state']): boolean {
    return [...this.#connections].some((each) => each.state === state && !each.client.destroyed)
  }

  /** Whether a message is delayed, even if its client is gone. */
  get isDelaying(): boolean {
    return [...this.#connections].some(({ state }) => state === 'delayed')
  }

  arm(fault: Fault): void {
    this.#armed = fault
  }

  /** Delivers the delayed messages, and ends an outage. */
  release(): void {
    this.#armed = undefined
    if (this.#state === 'down') this.#state = 'up'
    this.#released.resolve()
    this.#released = Promise.withResolvers<void>()
  }

  /** Closes the replica's end of each connection. The server notices after it has received the delayed requests. */
  cut(state = this.#state): void {
    if (this.#state !== 'dead') this.#state = state
    for (const { client } of this.#connections) client.destroy()
  }

  /** Resolves when the server has closed every connection, so that no statement is still on its way. */
  async drain(): Promise<void> {
    this.cut('dead')
    // Also for a fault that waits for its reply.
    this.#released.resolve()
    await Promise.all([...this.#connections].map(({ closed }) => closed))
  }

  close(): void {
    this.#server.close()
  }

  #relay(client: Socket): void {
    this.traffic += 1
    client.on('error', () => {})
    if (this.#state !== 'up') return void client.resetAndDestroy()
    const { hostname, port } = new URL(this.#target.url)
    const server = connect({ host: hostname, port: Number(port), noDelay: true }).on('error', () => {})
    const closed = new Promise((resolve) => server.on('close', resolve))
    const connection: Connection = { client, closed, state: 'waiting' }
    const gate = this.#target.gate?.()
    const [toServer, toClient] = [inOrder(), inOrder()]
    let atReply: Fault | undefined
    this.#connections.add(connection)

    client.on('data', (request: Buffer) => {
      const fault = this.#nextFault()
      if (connection.state === 'idle') connection.state = 'waiting'
      toServer(async () => {
        if (fault?.hits === 'reply') atReply = fault
        else if (fault !== undefined && !(await this.#passes(fault, connection, server))) return
        await gate?.(request)
        if (server.writable) server.write(request)
      })
    })
    server.on('data', (reply: Buffer) => {
      const fault = atReply
      atReply = undefined
      this.traffic += 1
      toClient(async () => {
        if (fault !== undefined && !(await this.#passes(fault, connection, server))) return
        if (connection.state === 'waiting') connection.state = 'idle'
        client.write(reply)
      })
    })
    client.on('close', () => toServer(() => server.end()))
    void closed.then(() =>
      toClient(() => {
        client.end()
        this.#connections.delete(connection)
      }),
    )
  }

  #nextFault(): Fault | undefined {
    const fault = this.#armed
    const skip = fault?.skip ?? 0
    this.traffic += 1
    this.#armed = fault !== undefined && skip > 0 ? { ...fault, skip: skip - 1 } : undefined
    return skip > 0 ? undefined : fault
  }

  /** @returns whether the message is delivered. As with TCP, none follows a lost one */
  async #passes({ hits, fate, also }: Fault, connection: Connection, server: Socket): Promise<boolean> {
    if (also === 'crash') this.#onCrash()
    if (also === 'outage') this.cut('down')
    if (also === 'disconnect' || fate === 'lost') connection.client.destroy()
    if (fate === 'terminated') await this.#target.terminate(server.localPort ?? 0)
    if (fate !== 'delayed') {
      server.end()
      // The server's report of the termination follows its reply.
      return fate === 'terminated' && hits === 'reply'
    }
    connection.state = 'delayed'
    await this.#released.promise
    connection.state = 'waiting'
    return true
  }
}

/** Runs each task when the earlier ones have ended. */
function inOrder(): (task: () => unknown) => void {
  let last: Promise<unknown> = Promise.resolve()
  return (task) => {
    last = last.then(task)
  }
}
