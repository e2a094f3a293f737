// The adapters take a client by its shape, so the program is the broker's client. It writes a row for the message that it receives.
import type * as Brokers from '../../../../src/exports/brokers.ts'
import type { OutboxOptions } from '../../../../src/exports/messages.ts'
import type { Interpreter } from '../../interpreter.ts'
import { expectWarning } from '../../process-warnings.ts'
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

async function natsWithoutHeaders(interpreter: Interpreter): Promise<void> {
  await publishOne(interpreter, ({ toNats }, publish) => toNats({ publish, jetstreamManager() {} }))
  await expectWarning(interpreter, /toNats/)
}

async function bullmq(interpreter: Interpreter): Promise<void> {
  await publishOne(interpreter, ({ toBullMq }, receive) =>
    toBullMq({ addBulk: (jobs) => Promise.all(jobs.map(({ name }) => receive(name))) }),
  )
  await expectWarning(interpreter, /toBullMq/)
}

export const BROKER = { nats, 'nats-without-headers': natsWithoutHeaders, bullmq }
