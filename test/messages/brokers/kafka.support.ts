import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePorts } from '../../../src/demo/local-databases/index.ts'
import type { WaitingMessage } from '../../../src/workflows/messages/index.ts'
import { until } from '../../support/waiting.support.ts'
import type { Broker, BrokerSetting, Received } from './broker.support.ts'
import { Server } from './server.support.ts'

/** The part of `kafkajs` that is used here. */
interface KafkaJs {
  readonly Kafka: new (options: object) => Client
}
interface Client {
  admin(): Admin
  consumer(options: object): Consumer
}
interface Admin {
  connect(): Promise<void>
  createTopics(options: object): Promise<unknown>
  fetchTopicOffsets(topic: string): Promise<readonly { readonly partition: number; readonly high: string }[]>
  disconnect(): Promise<void>
}
interface Consumer {
  subscribe(options: object): Promise<void>
  run(options: { eachMessage(delivery: Delivery): Promise<void> }): Promise<void>
  disconnect(): Promise<void>
}
interface Delivery {
  readonly partition: number
  readonly message: {
    readonly offset: string
    readonly value: Buffer
    readonly headers: Readonly<Record<string, Buffer>>
  }
}

/** Not random, because Kafka takes an id that begins with a hyphen for an option. */
const CLUSTER_ID = Buffer.from('concordat-tests.').toString('base64url')

export class Kafka implements Broker {
  url = ''
  readonly #setting: BrokerSetting
  #server: Server | undefined

  constructor(setting: BrokerSetting) {
    this.#setting = setting
  }

  async start(): Promise<void> {
    if (this.#server === undefined) await this.#plan()
    await this.#server!.start()
  }

  async kill(): Promise<void> {
    await this.#server?.kill()
  }

  stop(): Promise<void> {
    return this.kill()
  }

  open(): Promise<void> {
    return this.#createTopic({ topic: 'sales', numPartitions: 3 })
  }

  async rejectable(): Promise<Partial<WaitingMessage>> {
    await this.#createTopic({ topic: 'small', configEntries: [{ name: 'max.message.bytes', value: '1000' }] })
    return { topic: 'small', body: JSON.stringify('x'.repeat(2_000)) }
  }

  async consume(): Promise<readonly Received[]> {
    const ends = await this.#administer((admin) => admin.fetchTopicOffsets('sales'))
    const open = new Set(ends.filter(({ high }) => high !== '0').map(({ partition }) => partition))
    const received: Received[] = []
    const consumer = this.#client.consumer({ groupId: `test-${randomBytes(4).toString('hex')}` })
    await consumer.subscribe({ topic: 'sales', fromBeginning: true })
    await consumer.run({
      eachMessage: async ({ partition, message }) => {
        received.push({ id: String(message.headers['message-id']), body: JSON.parse(String(message.value)) })
        const { high = '0' } = ends.find((end) => end.partition === partition) ?? {}
        if (Number(message.offset) >= Number(high) - 1) open.delete(partition)
      },
    })
    await until('all messages are consumed', () => open.size === 0)
    await consumer.disconnect()
    return received
  }

  get #client(): Client {
    const { Kafka: Client } = this.#setting.load('kafkajs') as KafkaJs
    return new Client({ brokers: [this.url], logLevel: 0 })
  }

  /** The broker learns of a topic after the controller has confirmed it. The option `waitForLeaders` throws in between. */
  async #createTopic(definition: { readonly topic: string; readonly [setting: string]: unknown }): Promise<void> {
    await this.#administer((admin) => admin.createTopics({ waitForLeaders: false, topics: [definition] }))
    await until(`the topic ${definition.topic} has leaders`, () =>
      this.#administer((admin) => admin.fetchTopicOffsets(definition.topic)).catch(() => false),
    )
  }

  async #administer<T>(work: (admin: Admin) => Promise<T>): Promise<T> {
    const admin = this.#client.admin()
    await admin.connect()
    try {
      return await work(admin)
    } finally {
      await admin.disconnect()
    }
  }

  async #plan(): Promise<void> {
    const { program: classPath, folder } = this.#setting
    const [port = 0, controller = 0] = await freePorts(2)
    this.url = `127.0.0.1:${port}`
    const file = join(folder, 'kafka.properties')
    const settings = {
      'process.roles': 'broker,controller',
      'node.id': 1,
      'controller.quorum.voters': `1@127.0.0.1:${controller}`,
      'controller.listener.names': 'CONTROLLER',
      listeners: `PLAINTEXT://${this.url},CONTROLLER://127.0.0.1:${controller}`,
      'advertised.listeners': `PLAINTEXT://${this.url}`,
      'log.dirs': join(folder, 'data'),
      'offsets.topic.num.partitions': 1,
      'offsets.topic.replication.factor': 1,
      'group.initial.rebalance.delay.ms': 0,
    }
    const lines = Object.entries(settings).map(([name, value]) => `${name}=${value}`)
    writeFileSync(file, lines.join('\n'))
    // The optimizing compiler would not pay off in the broker's short life.
    const java = ['-Xmx512m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', classPath]
    await promisify(execFile)('java', [...java, 'kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', file])
    const command = ['java', ...java, 'kafka.Kafka', file]
    this.#server = new Server({ command, port, logFile: join(folder, 'log') })
  }
}
