import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { pause } from '../support/waiting.support.ts'
import type { PatroniCluster } from './patroni.support.ts'

const CHECK_MS = 250
/** So that every switchover meets statements in flight, without a load that would occupy the machine. */
const LATENCY_MS = 25

/**
 * The address of a cluster's leader, as a TCP load balancer provides it. It follows the leader with a delay, and closes no connection by
 * itself. So clients also reach a primary that was demoted, and a standby that is not promoted yet.
 */
export class Forwarder {
  /** Called when a server closes a connection that its client has not closed. */
  onServerClose: (() => void) | undefined
  readonly #server = createServer((client) => this.#join(client))
  readonly #sockets = new Set<Socket>()
  #target = 0
  #following: Promise<void> | undefined

  static async before(cluster: PatroniCluster): Promise<Forwarder> {
    const forwarder = new Forwarder()
    forwarder.#target = (await cluster.leader())!.port
    await once(forwarder.#server.listen(0, '127.0.0.1'), 'listening')
    forwarder.#following = forwarder.#follow(cluster)
    return forwarder
  }

  url(database: string): string {
    return `postgres://app@127.0.0.1:${(this.#server.address() as AddressInfo).port}/${database}`
  }

  async close(): Promise<void> {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
    await this.#following
  }

  async #follow(cluster: PatroniCluster): Promise<void> {
    while (this.#server.listening) {
      this.#target = (await cluster.leader().catch(() => undefined))?.port ?? this.#target
      await pause(CHECK_MS)
    }
  }

  #join(client: Socket): void {
    const server = connect(this.#target, '127.0.0.1')
    for (const socket of [client, server]) {
      this.#sockets.add(socket)
      socket.setNoDelay(true).on('error', () => {})
      socket.on('close', () => this.#sockets.delete(socket))
    }
    // After the next poll for input, because a write to a closed connection would discard the server's last words.
    const later = (act: () => unknown): void => void setTimeout(() => setImmediate(act), LATENCY_MS)
    let isLeaving = false
    client.on('data', (chunk: Buffer) => {
      isLeaving = chunk.length === 5 && chunk[0] === 'X'.charCodeAt(0)
      later(() => server.writable && server.write(chunk))
    })
    client.on('close', () => later(() => server.end()))
    server.on('data', (chunk) => client.write(chunk))
    server.on('close', () => {
      if (!isLeaving && !client.destroyed) this.onServerClose?.()
      client.end()
    })
  }
}
