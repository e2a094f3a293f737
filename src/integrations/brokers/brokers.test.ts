import * as fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import type { WaitingMessage } from '../../workflows/messages/index.ts'
import { pgBossIn, toBullMq, toKafka, toNats, toRabbitMq } from './index.ts'
import { requestsOf } from './key-order.ts'

// test/messages runs the adapters against the real brokers.

test.each([toBullMq, toKafka, toNats, toRabbitMq, pgBossIn])('$name refuses a wrong client at once', (adapter) => {
  for (const client of [undefined, null, 'amqp://app:secret@broker', Promise.resolve(), { publish() {} }]) {
    expect(() => adapter(client as never)).toThrow(
      expect.objectContaining({ code: 'INVALID_OPTIONS', message: expect.not.stringContaining('secret') }),
    )
  }
})

test('a message shares a request with an earlier one of its key only if the broker takes them together', async () => {
  const message = fc.record({ key: fc.constantFrom('a', 'b', undefined), topic: fc.constantFrom('x', 'y') })
  await fc.assert(
    fc.property(fc.array(message), (batch) => {
      const messages = batch.map((each, id) => ({ ...each, id: `${id}`, body: '1', headers: {} }) as WaitingMessage)
      const requests = requestsOf(messages, (previous, next) => previous.topic === next.topic)
      expect(requests.flat()).toHaveLength(messages.length)
      for (const key of ['a', 'b']) {
        const ofKey = (some: readonly WaitingMessage[]) => some.filter((each) => each.key === key)
        expect(ofKey(requests.flat())).toEqual(ofKey(messages))
        for (const request of requests) expect(new Set(ofKey(request).map(({ topic }) => topic)).size).toBeLessThan(2)
      }
    }),
  )
})

test.each([
  ['toNats', toNats({ publish: async () => {}, jetstreamManager() {} })],
  ['toBullMq', toBullMq({ addBulk: async () => {} })],
])('%s warns once if it cannot send headers', async (name, publish) => {
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warning.mockRestore())
  const send = (headers: Record<string, string>) =>
    publish([{ id: '1', topic: 'x', key: undefined, body: '1', headers }])
  await send({})
  expect(warning).not.toHaveBeenCalled()
  await Promise.all([send({ tenant: 'a' }), send({ tenant: 'b' })])
  expect(warning.mock.calls.map(([message]) => message)).toEqual([expect.stringContaining(name)])
})

test('toNats refuses an option headers that is not a function', () => {
  const stream = { publish: async () => {}, jetstreamManager() {} }
  expect(() => toNats(stream, { headers: { tenant: 'a' } as never })).toThrow(/headers/)
})
