import * as fc from 'fast-check'
import { expect, test, vi } from 'vitest'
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

function messageOf(id: string, parts: Partial<WaitingMessage> = {}): WaitingMessage {
  return { id, topic: 'sales', key: 'ann', body: '1', headers: {}, ...parts }
}

test('toBullMq passes the headers in the options of a job', async () => {
  const addBulk = vi.fn()
  await toBullMq({ addBulk })([messageOf('1', { headers: { tenant: 'a' } }), messageOf('2', { key: 'bob' })])
  expect(addBulk).toHaveBeenCalledExactlyOnceWith([
    { name: 'sales', data: 1, opts: { jobId: '1', headers: { tenant: 'a' } } },
    { name: 'sales', data: 1, opts: { jobId: '2' } },
  ])
})

test('without the option headers, toNats publishes no message that has headers', async () => {
  const stream = { publish: vi.fn(async () => ({ seq: 1 })), jetstreamManager() {} }
  await expect(toNats(stream)([messageOf('1', { headers: { tenant: 'a' } })])).rejects.toThrow(/option headers/)
  expect(stream.publish).not.toHaveBeenCalled()
})

test('an acknowledgement of NATS confirms a message only if it has a sequence number', async () => {
  const publishWith = (seq: number) =>
    toNats({ publish: async () => ({ duplicate: true, seq }), jetstreamManager() {} })([messageOf('1')])
  await expect(publishWith(0)).rejects.toThrow(/has not stored/)
  await publishWith(7)
})

test('toKafka refuses kafkajs, and names its replacement', () => {
  const producer = { send() {}, sendBatch() {}, isIdempotent: () => false, events: {} }
  expect(() => toKafka(producer as never)).toThrow(/@confluentinc\/kafka-javascript.*kafkajs/)
})

/** A producer of `@confluentinc/kafka-javascript` that has its configuration once it is connected. */
function confluentProducer(globalConfig: object) {
  let client: object | null = null
  const connect = (): void => {
    client = { globalConfig }
  }
  return { send: vi.fn(), sendBatch: vi.fn(), flush: vi.fn(), _getInternalClient: () => client, connect }
}

test.each([{}, { acks: -1 }, { 'request.required.acks': 'all' }])(
  'a producer of Confluent with %j gets no acks, and one message of a key at a time',
  async (config) => {
    const producer = confluentProducer(config)
    producer.connect()
    await toKafka(producer)([messageOf('1'), messageOf('2')])
    const requestOf = (id: string) => [
      { topic: 'sales', messages: [{ topic: 'sales', key: 'ann', value: '1', headers: { 'message-id': id } }] },
    ]
    expect(producer.send.mock.calls).toEqual([requestOf('1'), requestOf('2')])
  },
)

test.each([{ acks: 0 }, { acks: '1' }, { 'request.required.acks': 1 }, { 'transactional.id': 'shop' }])(
  'a producer of Confluent with %j is refused, also if it connects later',
  async (config) => {
    const producer = confluentProducer(config)
    const publish = toKafka(producer)
    producer.connect()
    expect(() => toKafka(producer)).toThrow(Object.keys(config)[0])
    await expect(publish([messageOf('1')])).rejects.toMatchObject({ code: 'INVALID_OPTIONS' })
    expect(producer.send).not.toHaveBeenCalled()
  },
)

test('toNats refuses an option headers that is not a function', () => {
  const stream = { publish: async () => {}, jetstreamManager() {} }
  expect(() => toNats(stream, { headers: { tenant: 'a' } as never })).toThrow(/headers/)
})
