import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, onTestFinished } from 'vitest'
import { systemClock } from '../../../src/base/index.ts'
import { EtcdClient } from '../../../src/consensus/etcd/client/client.ts'
import { findEtcd, freePorts } from '../../../src/demo/local-databases/index.ts'

/** A TCP proxy in front of a member of etcd. */
export interface SlowLink {
  readonly url: string
  /** The delay of the answers from now on. With `Infinity` they are dropped. */
  delayMs: number
  /** The open connections. */
  readonly sockets: ReadonlySet<Socket>
}

export async function startSlowLink(endpoint: string, delayMs = 0): Promise<SlowLink> {
  const sockets = new Set<Socket>()
  const server = createServer((near) => {
    const far = connect(Number(new URL(endpoint).port), '127.0.0.1')
    sockets.add(near)
    for (const socket of [near, far]) {
      socket.setNoDelay().on('error', () => {})
      socket.on('close', () => {
        sockets.delete(near)
        near.destroy()
        far.destroy()
      })
    }
    near.pipe(far)
    far.on('data', (bytes) => {
      if (link.delayMs === 0) near.write(bytes)
      else if (link.delayMs < Number.POSITIVE_INFINITY) setTimeout(() => near.write(bytes), link.delayMs)
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy()
    server.close()
  })
  const link = { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, delayMs, sockets }
  return link
}

/** Starts `etcd grpc-proxy` in front of a member. @returns its URL */
export async function startGrpcProxy(endpoint: string, directory: string): Promise<string> {
  const [port] = await freePorts(1)
  const address = `127.0.0.1:${port}`
  const flags = { endpoints: endpoint, 'listen-addr': address, 'advertise-client-url': address, 'data-dir': directory }
  const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  const proxy = spawn(findEtcd()!, ['grpc-proxy', 'start', ...args], { stdio: 'ignore' })
  onTestFinished(() => void proxy.kill('SIGKILL'))
  const url = `http://${address}`
  const client = new EtcdClient({ endpoints: [url] }, systemClock)
  onTestFinished(() => client.close())
  await expect.poll(() => client.transact({ success: [{ kind: 'range', key: 'any' }] })).toBeDefined()
  return url
}
