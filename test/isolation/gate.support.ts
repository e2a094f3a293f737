import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'

export const COMMIT = /COMMIT PREPARED|XA COMMIT(?!.*ONE PHASE)/
export const PREPARE = /PREPARE TRANSACTION|XA PREPARE/

/** A TCP proxy before a database that holds statements back, so that a test can look at a transaction in the middle of its commit. */
export class Gate {
  readonly #server = createServer((client) => this.#join(client))
  readonly #targetPort: number
  readonly #clients = new Set<Socket>()
  /** What each connection has sent since its held statement. */
  readonly #held = new Map<Socket, { readonly target: Socket; readonly chunks: Buffer[] }>()
  #pattern: RegExp | undefined

  private constructor(targetPort: number) {
    this.#targetPort = targetPort
  }

  static async before(targetPort: number): Promise<Gate> {
    const gate = new Gate(targetPort)
    await once(gate.#server.listen(0, '127.0.0.1'), 'listening')
    return gate
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  get isHolding(): boolean {
    return this.#held.size > 0
  }

  holds(text: string): boolean {
    return [...this.#held.values()].some(({ chunks }) => chunks[0]?.includes(text))
  }

  /** Holds back all statements that match, until `open`. */
  hold(pattern: RegExp): void {
    this.#pattern = pattern
  }

  open(): void {
    this.#pattern = undefined
    for (const { target, chunks } of this.#held.values()) target.write(Buffer.concat(chunks))
    this.#held.clear()
  }

  /** Closes the connections whose statements are held. The database never gets those. */
  dropHeld(): void {
    for (const client of this.#held.keys()) client.destroy()
    this.#held.clear()
  }

  close(): void {
    for (const client of this.#clients) client.destroy()
    this.#server.close()
  }

  #join(client: Socket): void {
    const target = connect(this.#targetPort, '127.0.0.1')
    this.#clients.add(client)
    const end = (): void => {
      this.#clients.delete(client)
      this.#held.delete(client)
      client.destroy()
      target.destroy()
    }
    for (const socket of [client, target]) socket.setNoDelay(true).on('error', end).on('close', end)
    client.on('data', (chunk: Buffer) => {
      const held = this.#held.get(client)
      if (held !== undefined) held.chunks.push(chunk)
      else if (this.#pattern?.test(chunk.toString('latin1'))) this.#held.set(client, { target, chunks: [chunk] })
      else target.write(chunk)
    })
    target.pipe(client)
  }
}
