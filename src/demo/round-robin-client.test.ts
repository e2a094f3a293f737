import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { freePorts } from './local-databases/index.ts'
import { RoundRobinClient } from './round-robin-client.ts'

async function listen(answer: RequestListener): Promise<string> {
  const server = createServer(answer).listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function deadUrl(): Promise<string> {
  const [port] = await freePorts(1)
  return `http://127.0.0.1:${port}`
}

test('instances are called in turns, and none that is dead', async () => {
  const answered: string[] = []
  const one = await listen((_, response) => response.end(String(answered.push('one'))))
  const two = await listen((_, response) => response.end(String(answered.push('two'))))
  const instances = new RoundRobinClient([one, await deadUrl(), two])
  for (let i = 0; i < 3; i++) expect((await instances.fetch('/')).ok).toBe(true)
  expect(answered.toSorted()).toEqual(['one', 'two', 'two'])
  await expect(new RoundRobinClient([await deadUrl(), await deadUrl()]).fetch('/')).rejects.toThrow('fetch failed')
})

test('a call that may have been heard is not repeated', async () => {
  let heard = 0
  const dying = await listen((request) => {
    heard++
    request.socket.destroy()
  })
  await expect(new RoundRobinClient([dying, dying]).fetch('/', { method: 'PUT' })).rejects.toThrow('fetch failed')
  expect(heard).toBe(1)
})
