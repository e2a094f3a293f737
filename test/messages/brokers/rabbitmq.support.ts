import { writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { freePorts } from '../../../src/demo/local-databases/index.ts'
import type { WaitingMessage } from '../../../src/workflows/messages/index.ts'
import type { Broker, BrokerSetting, Received } from './broker.support.ts'
import { Server } from './server.support.ts'

/** The part of `amqplib` that is used here. */
interface Amqp {
  connect(url: string): Promise<Connection>
}
interface Connection {
  createChannel(): Promise<Channel>
  close(): Promise<void>
}
interface Channel {
  assertQueue(name: string, options: object): Promise<unknown>
  get(queue: string, options: object): Promise<Delivery | false>
}
interface Delivery {
  readonly content: Buffer
  readonly properties: { readonly messageId: string }
}

export class RabbitMq implements Broker {
  url = ''
  readonly #setting: BrokerSetting
  #names: Server | undefined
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

  async stop(): Promise<void> {
    await this.kill()
    await this.#names?.kill()
  }

  open(): Promise<void> {
    return this.#use(async (channel) => {
      await channel.assertQueue('sales', { durable: true })
    })
  }

  async rejectable(): Promise<Partial<WaitingMessage>> {
    const full = { durable: true, arguments: { 'x-max-length': 0, 'x-overflow': 'reject-publish' } }
    await this.#use((channel) => channel.assertQueue('full', full))
    return { topic: 'full' }
  }

  consume(): Promise<readonly Received[]> {
    return this.#use(async (channel) => {
      const received: Received[] = []
      for (;;) {
        const delivery = await channel.get('sales', { noAck: true })
        if (delivery === false) return received
        received.push({ id: delivery.properties.messageId, body: JSON.parse(delivery.content.toString()) })
      }
    })
  }

  async #use<T>(work: (channel: Channel) => Promise<T>): Promise<T> {
    const connection = await (this.#setting.load('amqplib') as Amqp).connect(this.url)
    try {
      return await work(await connection.createChannel())
    } finally {
      await connection.close()
    }
  }

  async #plan(): Promise<void> {
    const { program: erl, folder } = this.#setting
    const programs = dirname(erl)
    const [port, distribution, names] = (await freePorts(3)) as [number, number, number]
    // Erlang's register of nodes would otherwise be started as a service, and stay.
    const registry = { ERL_EPMD_PORT: String(names), ERL_EPMD_ADDRESS: '127.0.0.1' }
    this.#names = new Server({
      command: [join(programs, 'epmd')],
      port: names,
      logFile: join(folder, 'epmd.log'),
      env: registry,
    })
    await this.#names.start()
    const [config, plugins] = [join(folder, 'rabbitmq.conf'), join(folder, 'plugins')]
    writeFileSync(config, `listeners.tcp.default = 127.0.0.1:${port}\nlog.console = true\nlog.file = false\n`)
    writeFileSync(plugins, '[].')
    this.url = `amqp://127.0.0.1:${port}`
    this.#server = new Server({
      command: [join(programs, '../lib/rabbitmq/sbin/rabbitmq-server')],
      port,
      logFile: join(folder, 'log'),
      env: {
        ...registry,
        PATH: `${programs}:${process.env.PATH}`,
        HOME: folder,
        // The server takes the place of its script, so it gets the signals.
        RUNNING_UNDER_SYSTEMD: '1',
        RABBITMQ_NODENAME: `concordat-${port}@localhost`,
        RABBITMQ_DIST_PORT: String(distribution),
        RABBITMQ_MNESIA_BASE: join(folder, 'data'),
        RABBITMQ_LOG_BASE: folder,
        RABBITMQ_CONFIG_FILE: config,
        RABBITMQ_ENABLED_PLUGINS_FILE: plugins,
        // +sbwt: idle schedulers must not spin.
        RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS:
          '+sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}',
      },
    })
  }
}
