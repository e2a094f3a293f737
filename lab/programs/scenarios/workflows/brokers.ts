// The adapters take a client by its shape, so the program is the broker's client. It writes a row for the message that it receives.
import type * as Brokers from '../../../../src/exports/brokers.ts'
import type { OutboxOptions } from '../../../../src/exports/messages.ts'
import type { Interpreter } from '../../interpreter.ts'
import { newName, withOutbox } from '../parts.ts'
import { consumerOf, publishAll, type Receive } from './consumer.ts'

type Adapt = (brokers: typeof Brokers, receive: Receive) => NonNullable<OutboxOptions['publish']>

/** Sends a message with a header, and publishes it. */
async function publishOne(interpreter: Interpreter, adapt: Adapt): Promise<void> {
  const { app, tag } = interpreter
  const topic = newName()
  const publish = adapt(await app.load('brokers'), consumerOf(interpreter, topic))
  await withOutbox(app, { name: 'broker', publish }, async (outbox) => {
    await app.concordat.transaction(() => outbox.send({ topic, value: null, headers: { tenant: tag } }))
    await publishAll(outbox)
  })
}

/** The consumer takes only the messages of its tenant. */
function nats(interpreter: Interpreter): Promise<void> {
  return publishOne(interpreter, ({ toNats }, receive) => {
    const publish = async (topic: string, _: string, { headers }: { msgID: string; headers?: Headers }) =>
      headers?.get('tenant') === interpreter.tag && receive(topic)
    return toNats({ publish, jetstreamManager() {} }, { headers: () => new Headers() })
  })
}

/** The message is refused, so it causes no row. */
async function natsWithoutHeaders(interpreter: Interpreter): Promise<void> {
  const { app, tag } = interpreter
  const publish = (await app.load('brokers')).toNats({ publish: async () => {}, jetstreamManager() {} })
  await withOutbox(app, { name: 'broker', publish }, async (outbox) => {
    const send = () => outbox.send({ topic: newName(), value: null, headers: { tenant: tag } })
    const code = await app.concordat.transaction(send).catch((error: { code?: string }) => error.code)
    interpreter.expect(code === 'MESSAGE_VALUE', 'wrong-answer', 'send() has accepted headers that toNats() would drop')
  })
}

/** The worker takes only the jobs of its tenant. */
function bullmq(interpreter: Interpreter): Promise<void> {
  return publishOne(interpreter, ({ toBullMq }, receive) =>
    toBullMq({
      addBulk: (jobs) =>
        Promise.all(jobs.map(({ name, opts }) => opts?.headers?.tenant === interpreter.tag && receive(name))),
    }),
  )
}

export const BROKER = { nats, 'nats-without-headers': natsWithoutHeaders, bullmq }
