import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'

/** A proxy in the test's own process, which therefore sees everything that a client writes in one turn of the event loop at once. */
export class WireTap {
  /** How often a client has written after an answer. */
  roundTrips = 0
  /** Everything that clients have written. */
  sent = ''
  /** Whether it changes the session id in MySQL's greeting, as a proxy does that numbers sessions itself. */
  renumbers = false
  readonly #target: URL
  readonly #sockets = new Set<Socket>()
  readonly #server = createServer((client) => this.#join(client))

  private constructor(url: string) {
    this.#target = new URL(url)
  }

  /** It is closed with the test that runs now. */
  static async before(url: string): Promise<WireTap> {
    const tap = new WireTap(url)
    await once(tap.#server.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => {
      for (const socket of tap.#sockets) socket.destroy()
      tap.#server.close()
    })
    return tap
  }

  get url(): string {
    const url = new URL(this.#target)
    url.port = String((this.#server.address() as AddressInfo).port)
    return url.href
  }

  /** Resolves when clients have written `text` that many more times. */
  async sees(text: string, times: number): Promise<void> {
    const from = this.sent.length
    while (this.sent.slice(from).split(text).length <= times) await once(this.#server, 'written')
  }

  #join(client: Socket): void {
    const server = connect(Number(this.#target.port), '127.0.0.1')
    let isAnswered = true
    // The id follows the packet's header and the server's version.
    if (this.renumbers) server.once('data', (greeting: Buffer) => greeting.writeUInt8(1, greeting.indexOf(0, 5) + 4))
    for (const [from, to] of [
      [client, server],
      [server, client],
    ] as const) {
      this.#sockets.add(from)
      from
        .setNoDelay(true)
        .on('error', () => {})
        .on('close', () => to.end())
      from.on('data', (chunk) => {
        if (from === client) {
          this.roundTrips += Number(isAnswered)
          this.sent += chunk.toString('latin1')
          this.#server.emit('written')
        }
        isAnswered = from === server
        to.write(chunk)
      })
    }
  }
}
