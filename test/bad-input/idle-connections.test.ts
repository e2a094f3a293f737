// @module-tag slow
import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { gatewayFleet, post } from '../gateway/gateway.support.ts'
import { until } from '../support/waiting.support.ts'

/** Opens connections that send `opening` and then nothing more. */
async function occupy(url: string, count: number, opening: string): Promise<void> {
  for (let opened = 0; opened < count; opened++) {
    const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {})
    onTestFinished(() => void socket.destroy())
    await once(socket, 'connect')
    socket.write(opening)
  }
}

test('idle connections and unfinished requests lock out neither the probes nor the callers of the gateway', async () => {
  const [port] = await freePorts(1)
  const metrics = `http://127.0.0.1:${port}`
  const { fleet, urls } = await gatewayFleet(1, { metrics: { listen: `127.0.0.1:${port}` } })
  const [gateway = ''] = urls
  fleet.startAll()
  await fleet.leader()
  await until('the gateway listens', () => fleet.logOf(1).includes('the HTTP gateway listens'))

  await occupy(metrics, 600, '')
  expect.soft(await fetch(`${metrics}/livez`).catch(String)).toMatchObject({ status: 200 })

  await occupy(gateway, 2_010, 'POST /v1/session HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n{')
  const nested = JSON.parse('['.repeat(100) + ']'.repeat(100))
  const answer = await post(`${gateway}/v1/session`, nested)
  expect(answer).toMatchObject({ status: 400, body: { message: expect.stringContaining('nested') } })
})
