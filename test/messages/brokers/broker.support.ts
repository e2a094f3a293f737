import { createRequire } from 'node:module'
import { join } from 'node:path'
import type { WaitingMessage } from '../../../src/workflows/messages/index.ts'
import { root } from '../../support/program.support.ts'
import { BullMqOnRedis } from './bullmq.support.ts'
import { Kafka } from './kafka.support.ts'
import { Nats } from './nats.support.ts'
import { RabbitMq } from './rabbitmq.support.ts'

/** A message, as a consumer gets it. */
export interface Received {
  readonly id: string
  readonly body: { readonly customer: string; readonly number: number }
}

/** A real broker with the queue `sales`. */
export interface Broker {
  /** Where its clients connect. */
  readonly url: string
  start(): Promise<void>
  /** SIGKILL. It can start again on its data. */
  kill(): Promise<void>
  /** Ends it for good. */
  stop(): Promise<void>
  /** Creates the queue. */
  open(): Promise<void>
  /** Returns the fields of a message that the broker rejects from now on, while it accepts others in the same batch. */
  rejectable(): Promise<Partial<WaitingMessage>>
  /** Consumes all messages of the queue, in their order. */
  consume(): Promise<readonly Received[]>
}

/** What a broker gets: its program, a folder for its data, and the clients of all brokers. */
export interface BrokerSetting {
  readonly program: string
  readonly folder: string
  readonly load: NodeJS.Require
}

const KINDS = { rabbitmq: RabbitMq, nats: Nats, bullmq: BullMqOnRedis, kafka: Kafka, platformatic: Kafka }
export type BrokerName = keyof typeof KINDS

type Found = Readonly<Partial<Record<BrokerName, string>>> & { readonly clients?: string }

/** The servers and clients that `npm run test:brokers` has found. */
const found = JSON.parse(process.env.CONCORDAT_BROKERS ?? '{}') as Found

export const clients = found.clients
export const brokerNames = Object.keys(KINDS) as BrokerName[]

export function isFound(name: BrokerName): boolean {
  return found[name] !== undefined
}

/** Loads a client. */
export const load = createRequire(join(clients ?? root, 'package.json'))

export function brokerOf(name: BrokerName, folder: string): Broker {
  return new KINDS[name]({ program: found[name]!, folder, load })
}
