import { setTimeout as pause } from 'node:timers/promises'
import { inbox, outbox } from 'concordat/messages'
import { concordat, first, second } from './databases.ts'
import { note, order, prng, sometimesThrow, work } from './worker.ts'

/** A message's value names the execution of the callback that has sent it. */
interface Delivery {
  readonly id: string
  readonly body: string
}

interface Messages {
  send(execution: string): Promise<unknown>
  isEmpty(): Promise<boolean>
}

const RETRY_MS = 200
const record = ({ body }: Delivery) => second.query('INSERT INTO deliveries VALUES (?)', [JSON.parse(body)])
let batches = 0

/** Stands for a broker that delivers at least once: the consumer gets every fourth batch twice. */
async function deliver(batch: readonly Delivery[], consume: (delivery: Delivery) => Promise<unknown>): Promise<void> {
  const consumeAll = () =>
    concordat.transaction(async () => {
      for (const delivery of batch) await consume(delivery)
    })
  await consumeAll()
  if (batches++ % 4 !== 0) return
  await consumeAll()
  note({ type: 'redelivery', messages: batch.length })
}

async function withOutbox(): Promise<Messages> {
  const consumer = inbox(concordat, { database: second, name: 'consumer', create: true })
  const publish = (batch: readonly Delivery[]) => deliver(batch, (each) => consumer.once(each.id, () => record(each)))
  const events = outbox(concordat, { database: first, name: 'evidence', create: true, publish })
  await events.start()
  return {
    send: (value) => events.send({ topic: 'executions', value }),
    isEmpty: async () => (await events.counts()).pending === 0,
  }
}

/** The control: messages wait in memory, as in the buffer of a broker's client. */
function withoutOutbox(): Messages {
  const waiting: Delivery[] = []
  void (async () => {
    for (; ; await pause(RETRY_MS)) {
      const batch = [...waiting]
      if (batch.length > 0) await deliver(batch, record).then(() => waiting.splice(0, batch.length), ignore)
    }
  })()
  return {
    send: async (execution) => waiting.push({ id: execution, body: JSON.stringify(execution) }),
    isEmpty: async () => waiting.length === 0,
  }
}

function ignore(): void {}

const isControl = order.variant === 'no key'
const messages = isControl ? withoutOutbox() : await withOutbox()
let executions = 0

async function execute(request: string): Promise<string> {
  const execution = `${order.number}-${++executions}`
  await first.query('INSERT INTO executions VALUES ($1, $2)', [execution, request])
  await second.query('INSERT INTO executions VALUES (?, ?)', [execution, request])
  await messages.send(execution)
  sometimesThrow()
  return execution
}

/** The request of each client that has no result yet. */
const unanswered = new Map<number, string>()

work({
  // All processes submit the same new request at the same time. One call in five repeats an old one instead.
  plan: (client, period) => unanswered.get(client) ?? `${prng.chance(0.2) ? prng.below(period) : period}/${client}`,
  async perform(request, client) {
    unanswered.set(client, request)
    const execution = await concordat.transaction(isControl ? {} : { scope: 'test', key: request }, () =>
      execute(request),
    )
    unanswered.delete(client)
    return execution
  },
  async drain() {
    while (!(await messages.isEmpty().catch(ignore))) await pause(RETRY_MS)
  },
})
