import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { pemFile } from '../../../lab/support/certificates/index.ts'
import { ConnectionLimit } from './connection-limit.ts'
import { tcpNetwork } from './tcp-network.ts'

const host = '127.0.0.1'

async function open(port: number): Promise<Socket> {
  const socket = connect(port, host).on('error', () => {})
  onTestFinished(() => void socket.destroy())
  await once(socket.resume(), 'connect')
  return socket
}

test('the connection that was idle longest makes room, and one in use never does', async () => {
  const server = createServer()
  const limit = new ConnectionLimit(server, 2)
  await once(server.listen(0, host), 'listening')
  onTestFinished(() => void server.close())
  const pair = async () => {
    const [[accepted], client] = await Promise.all([
      once(server, 'connection'),
      open((server.address() as AddressInfo).port),
    ])
    return { accepted: accepted as Socket, client }
  }
  const [first, second] = [await pair(), await pair()]
  const release = limit.hold(first.accepted)
  const third = await pair()
  limit.hold(third.accepted)
  const fourth = await pair()
  const closed = () => [first, second, third, fourth].map(({ accepted }) => accepted.destroyed)
  expect(closed()).toEqual([false, true, false, true])
  release()
  await pair()
  expect(closed()).toEqual([true, true, false, true])
})

test('connections that never begin their TLS handshake do not lock a caller out', async () => {
  const network = tcpNetwork({ key: pemFile('node-key'), cert: pemFile('node'), ca: pemFile('authority') })
  const listener = await network.listen({ host, port: 0, streamsMax: 3 }, (stream) => stream.close())
  onTestFinished(() => listener.close())
  for (let count = 0; count < 5; count++) await open(listener.port)
  const stream = await network.connect({ host, port: listener.port })
  expect(stream.certificateName).toBe('node-1')
  stream.destroy()
})
