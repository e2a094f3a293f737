// @module-tag slow
import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { newTxid } from '../support/decisions.support.ts'
import { until } from '../support/waiting.support.ts'
import { gatewayFleet, get, listening } from './gateway.support.ts'

test('a coordinator that stops answers those who wait at its gateway, and ends in order', async () => {
  const { fleet, urls } = await gatewayFleet(1)
  fleet.startAll()
  await fleet.leader()
  await listening(urls[0]!)
  const waiting = get(`${urls[0]}/v1/transactions/${newTxid()}?waitMs=30000`)
  // The request is there when a later one is answered.
  await get(`${urls[0]}/v1/transactions/${newTxid()}`)
  expect(await fleet.end(1, 'SIGTERM')).toEqual({ code: 0, signal: null })
  expect((await waiting).body).toMatchObject({ outcome: 'unknown' })
  expect(fleet.logOf(1)).toContain('"msg":"stopped"')
})

test('a coordinator whose gateway can not listen says so and ends', async () => {
  const { fleet, urls } = await gatewayFleet(1)
  const { host, port } = new URL(urls[0]!)
  const other = createServer().listen(Number(port), '127.0.0.1')
  onTestFinished(() => void other.close())
  await once(other, 'listening')
  fleet.startAll()
  await until('it ends', () => fleet.running.length === 0)
  expect(fleet.logs()).toContain(`http.listen: ${host} can't be used: another program listens there`)
})
