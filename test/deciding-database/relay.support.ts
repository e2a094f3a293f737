import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'

/** A statement that has left the client, and has not reached the server. */
export interface HeldStatement {
  /** Closes the client's end of the connection. The server does not notice. */
  cutClient(): void
  /** Resolves when the server has answered. If the client is gone, the server's end is closed then. */
  deliver(): Promise<void>
  /** Closes both ends. */
  lose(): void
}

/** The address of a database. It can delay a statement, and can be moved to another server, as a DNS name can. */
export class Relay {
  readonly #server = createServer((client) => this.#join(client))
  readonly #sockets = new Set<Socket>()
  readonly #held = new Set<Socket>()
  #target: URL
  #isIsolated = false
  #holding: { readonly text: string; readonly onHeld: (held: HeldStatement) => void } | undefined

  private constructor(url: string) {
    this.#target = new URL(url)
  }

  /** It is closed with the test that runs now. */
  static async before(url: string): Promise<Relay> {
    const relay = new Relay(url)
    await once(relay.#server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => {
      relay.cutAll()
      relay.#server.close()
    })
    return relay
  }

  get url(): string {
    const url = new URL(this.#target)
    url.port = String((this.#server.address() as AddressInfo).port)
    return url.href
  }

  /** New connections lead to the server of `url`. */
  moveTo(url: string): void {
    this.#target = new URL(url)
    this.#isIsolated = false
  }

  /** Cuts all connections but those of held statements, and accepts no new ones until `moveTo`. */
  isolate(): void {
    this.#isIsolated = true
    for (const socket of this.#sockets) if (!this.#held.has(socket)) socket.destroy()
  }

  cutAll(): void {
    for (const socket of this.#sockets) socket.destroy()
  }

  /** Holds the next statement that contains `text`. */
  hold(text: string): Promise<HeldStatement> {
    return new Promise((onHeld) => {
      this.#holding = { text, onHeld }
    })
  }

  #join(client: Socket): void {
    if (this.#isIsolated) return void client.resetAndDestroy()
    const server = connect(Number(this.#target.port), '127.0.0.1')
    let isHeld = false
    for (const socket of [client, server]) {
      this.#sockets.add(socket)
      socket.setNoDelay(true).on('error', () => {})
    }
    client.on('close', () => isHeld || server.destroy())
    server.on('close', () => client.end())
    server.on('data', (chunk) => client.write(chunk))
    client.on('data', (chunk) => {
      const holding = this.#holding
      if (isHeld) return
      if (holding === undefined || !chunk.includes(holding.text)) return void server.write(chunk)
      this.#holding = undefined
      isHeld = true
      this.#held.add(client).add(server)
      holding.onHeld({
        cutClient: () => client.destroy(),
        lose: () => server.destroy(),
        deliver: async () => {
          if (!server.destroyed) {
            server.write(chunk)
            await new Promise((resolve) => server.once('data', resolve).once('close', resolve))
          }
          isHeld = false
          if (client.destroyed) server.destroy()
        },
      })
    })
  }
}
