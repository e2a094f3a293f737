// An outbox lacks an option that it needs. After a refusal, the program sets it. Each delivery writes a row, which must exist in the end.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Outbox, OutboxOptions } from '../../../src/exports/messages.ts'
import { planWrites } from '../callbacks/workflows.ts'
import type { Interpreter } from '../interpreter.ts'
import { isRefusal } from '../trace.ts'
import { openNeighbor } from './neighbor.ts'
import { SIDE } from './operations.ts'

/** Another log has decided a message's transaction. The consumer must find that transaction's write in the other database. */
async function foreignMessage(interpreter: Interpreter) {
  const { app } = interpreter
  const mayCommit = Promise.withResolvers<void>()
  const neighbor = await openNeighbor(app, mayCommit.promise)
  const { concordat, shared, elsewhere } = neighbor
  const { outbox } = await app.load('messages')
  const topic = crypto.randomUUID()
  const write = planWrites(interpreter, [SIDE], { state: 'done' }, {})
  const options = { name: 'shared', create: true, logger: app.logger }
  const publisher = (more: Partial<OutboxOptions>): Outbox => {
    const publish = consumerOf(topic, async () => {
      if ((await elsewhere.query('select from orders where id = $1', [topic])).rowCount > 0) await write()
    })
    return outbox(app.concordat, { ...options, database: app.databases[SIDE].resource, publish, ...more })
  }

  const sender: Outbox = outbox(concordat, { ...options, database: shared })
  const before = (await sender.counts()).pending
  const sending = concordat.transaction(async () => {
    await sender.send({ topic, value: null })
    await elsewhere.query('insert into orders values ($1)', [topic])
  })
  while ((await sender.counts()).pending === before) await sleep(5)
  const commitAndPublish = async (): Promise<void> => {
    mayCommit.resolve()
    await sending
    await drain(publisher({ waitFor: [elsewhere] }))
    await sender.close()
    await neighbor.close()
  }
  return { publisher, commitAndPublish }
}

async function waitFor(interpreter: Interpreter): Promise<void> {
  const { logger } = interpreter.app
  const { publisher, commitAndPublish } = await foreignMessage(interpreter)
  let isRefused = false
  const warn = (fields: object): void => {
    isRefused ||= 'err' in fields && isRefusal(fields.err)
  }
  await drain(publisher({ logger: { ...logger, warn } }), () => isRefused)
  await commitAndPublish()
}

/** The other application's publisher runs first, and must leave the message alone. */
async function name(interpreter: Interpreter): Promise<void> {
  const { concordat, databases, load, logger, outside } = interpreter.app
  const { outbox } = await load('messages')
  const open = (name: string, publish: OutboxOptions['publish']): Outbox => {
    const options = { database: databases[SIDE].resource, create: true, publish, logger }
    try {
      return outbox(concordat, options)
    } catch (error) {
      if (!isRefusal(error)) throw error
      return outbox(concordat, { ...options, name })
    }
  }
  const topic = crypto.randomUUID()
  const own = open('own', consumerOf(topic, planWrites(interpreter, [SIDE], { state: 'done' }, {})))
  await outside(() => own.send({ topic, value: null }))
  await drain(open('other', async () => {}))
  await drain(own)
}

/** Ignores the messages that an earlier round has left, and repeated deliveries. */
function consumerOf(topic: string, consume: () => Promise<unknown>): OutboxOptions['publish'] {
  let consumed: Promise<unknown> | undefined
  return async (messages) => {
    if (messages.some((each) => each.topic === topic)) consumed ??= consume()
    await consumed
  }
}

/** Publishes until no message is left, and closes the outbox. */
async function drain(outbox: Outbox, isStuck = (): boolean => false): Promise<void> {
  await outbox.start()
  while (!isStuck() && (await outbox.counts()).pending > 0) await sleep(5)
  await outbox.close()
}

export const SHARED_OUTBOX = { waitFor, name }
