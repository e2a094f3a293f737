import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { setTimeout as pause } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { systemClock } from '../base/index.ts'
import { GrpcConnection } from './grpc-connection.ts'

test('a connection that is closed while it connects does not end the process', async () => {
  const server = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const uncaught = vi.fn()
  process.on('uncaughtExceptionMonitor', uncaught)
  onTestFinished(() => {
    process.off('uncaughtExceptionMonitor', uncaught)
    server.close()
  })
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const connection = new GrpcConnection(endpoint, undefined, systemClock)
  connection.close()
  await pause(200)
  expect(uncaught).not.toHaveBeenCalled()
  expect(connection.isUsable).toBe(false)
})
