import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

/** A TCP proxy before a database that cuts a connection at the worst moment: after a statement, before its answer. */
export class CuttingProxy {
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  #stallAt: string | undefined
  /** Gives clients other session numbers than the server's, as proxies do that share sessions: 7, or this one. */
  renumbers: boolean | number = false
  /** What the server answers to a statement is replaced by an error with this number, whatever it did. */
  #lieAt: { readonly text: string; readonly errno: number } | undefined
  #cutAt: { readonly text: string; readonly isForwarded: boolean } | undefined

  private constructor(targetPort: number) {
    this.#server = createServer((client) => this.#join(client, targetPort))
  }

  static async start(targetPort: number): Promise<CuttingProxy> {
    const proxy = new CuttingProxy(targetPort)
    proxy.#server.listen(0, '127.0.0.1')
    await once(proxy.#server, 'listening')
    return proxy
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** The next connection to send `text` is cut: when the server's answer comes (`answer`), or before the text leaves (`request`). */
  cutAt(text: string, lost: 'answer' | 'request'): void {
    this.#cutAt = { text, isForwarded: lost === 'answer' }
  }

  /** The next answer to `text` becomes an error of MySQL with this number, although the server did what it was told. */
  lieAt(text: string, errno: number): void {
    this.#lieAt = { text, errno }
  }

  /** The next connection to send `text` falls silent for ever, and stays open: a machine that lost its power. */
  stallAt(text: string): void {
    this.#stallAt = text
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy()
    this.#server.close()
  }

  #join(client: Socket, targetPort: number): void {
    const target = connect(targetPort, '127.0.0.1')
    let isDoomed = false
    let isSilent = false
    let errno: number | undefined
    const end = (): void => {
      client.destroy()
      target.destroy()
    }
    for (const socket of [client, target]) {
      this.#sockets.add(socket)
      socket.setNoDelay(true)
      socket.on('error', end)
      socket.on('close', end)
    }
    client.on('data', (chunk) => {
      if (this.#stallAt !== undefined && chunk.includes(this.#stallAt)) {
        this.#stallAt = undefined
        isSilent = true
      }
      if (isSilent) return
      if (this.#lieAt !== undefined && chunk.includes(this.#lieAt.text)) {
        errno = this.#lieAt.errno
        this.#lieAt = undefined
      }
      const cut = this.#cutAt
      if (cut !== undefined && chunk.includes(cut.text)) {
        this.#cutAt = undefined
        isDoomed = true
        if (!cut.isForwarded) return end()
      }
      target.write(chunk)
    })
    target.on('data', (chunk: Buffer) => {
      if (isDoomed) return end()
      if (this.renumbers) renumber(chunk, this.renumbers === true ? 7 : this.renumbers)
      client.write(errno === undefined ? chunk : errorPacket(errno))
      errno = undefined
    })
  }
}

/** An answer of MySQL's protocol: its length, its number 1, and an error with an SQLSTATE. */
function errorPacket(errno: number): Buffer {
  const body = Buffer.from('\xff\0\0#XAE07XAER_RMERR: Fatal error occurred in the transaction branch', 'latin1')
  body.writeUInt16LE(errno, 1)
  return Buffer.concat([Buffer.from([body.length, 0, 0, 1]), body])
}

/** PostgreSQL's BackendKeyData, or the number behind the version in MySQL's first packet. */
function renumber(chunk: Buffer, id: number): void {
  const key = chunk.indexOf('K\0\0\0\f', 0, 'latin1')
  if (key >= 0) chunk.writeUInt32BE(id, key + 5)
  else if (isMysqlGreeting(chunk)) chunk.writeUInt32LE(id, chunk.indexOf(0, 5) + 1)
}

/** One whole packet, the first of its connection, of protocol version 10. */
function isMysqlGreeting(chunk: Buffer): boolean {
  return chunk.length > 5 && chunk.readUIntLE(0, 3) + 4 === chunk.length && chunk[3] === 0 && chunk[4] === 10
}
