import { createRequire } from 'node:module'
import { join } from 'node:path'
import { programOf } from '../../../scripts/lib/needs.ts'
import { packagesFolder } from '../../../scripts/lib/packages.ts'
import type { WaitingMessage } from '../../../src/workflows/messages/index.ts'
import { BullMqOnRedis } from './bullmq.support.ts'
import { Kafka } from './kafka.support.ts'
import { Nats } from './nats.support.ts'
import { RabbitMq } from './rabbitmq.support.ts'

/** A message, as a consumer gets it. */
export interface Received {
  readonly id: string
  readonly body: { readonly customer: string; readonly number: number }
  /** The header `tenant`, only with NATS and BullMQ. */
  readonly tenant?: string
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

const KINDS = { rabbitmq: RabbitMq, nats: Nats, bullmq: BullMqOnRedis, confluent: Kafka, platformatic: Kafka }
export type BrokerName = keyof typeof KINDS

/** The need that brings each one's server. */
export const SERVER_OF = {
  rabbitmq: 'rabbitmq',
  nats: 'nats',
  bullmq: 'redis',
  confluent: 'kafka',
  platformatic: 'kafka',
}
export const brokerNames = Object.keys(KINDS) as BrokerName[]

/** The folder with the clients of all brokers. */
export const clients = packagesFolder('broker-clients')

/** Loads a client. */
export const load = createRequire(join(clients, 'package.json'))

export function brokerOf(name: BrokerName, folder: string): Broker {
  return new KINDS[name]({ program: programOf(SERVER_OF[name]), folder, load })
}
