import { join } from 'node:path'
import { freePorts } from '../../../src/demo/local-databases/index.ts'
import type { WaitingMessage } from '../../../src/workflows/messages/index.ts'
import type { Broker, BrokerSetting, Received } from './broker.support.ts'
import { Server } from './server.support.ts'

/** The part of `bullmq` that is used here. */
interface BullMq {
  readonly Queue: new (name: string, options: object) => Queue
}
interface Queue {
  getJobs(states: readonly string[], start: number, end: number, isAscending: boolean): Promise<readonly Job[]>
  close(): Promise<void>
}
interface Job {
  readonly id: string
  readonly data: Received['body']
  readonly opts: { readonly headers?: { readonly tenant?: string } }
}

/** The part of `ioredis` that is used here. */
interface IoRedis {
  readonly Redis: new (url: string) => { call(...command: readonly string[]): Promise<unknown>; disconnect(): void }
}

export class BullMqOnRedis implements Broker {
  url = ''
  readonly #setting: BrokerSetting
  #server: Server | undefined

  constructor(setting: BrokerSetting) {
    this.#setting = setting
  }

  async start(): Promise<void> {
    if (this.#server === undefined) {
      const { program, folder } = this.#setting
      const [port = 0] = await freePorts(1)
      this.url = `redis://127.0.0.1:${port}`
      const options = { bind: '127.0.0.1', port, dir: folder, appendonly: 'yes', 'maxmemory-policy': 'noeviction' }
      const flags = Object.entries(options).flatMap(([name, value]) => [`--${name}`, String(value)])
      this.#server = new Server({ command: [program, ...flags], port, logFile: join(folder, 'log') })
    }
    await this.#server.start()
  }

  async kill(): Promise<void> {
    await this.#server?.kill()
  }

  stop(): Promise<void> {
    return this.kill()
  }

  /** BullMQ creates a queue with its first job. */
  async open(): Promise<void> {}

  /** Denies access to the key of one job, so its command fails as it does when Redis is out of memory. */
  async rejectable(): Promise<Partial<WaitingMessage>> {
    const redis = new (this.#setting.load('ioredis') as IoRedis).Redis(this.url)
    await redis.call('ACL', 'SETUSER', 'default', 'resetkeys', '~bull:sales:', '~bull:sales:[^z]*')
    redis.disconnect()
    return { id: 'z' }
  }

  async consume(): Promise<readonly Received[]> {
    const { Queue } = this.#setting.load('bullmq') as BullMq
    const queue = new Queue('sales', { connection: { url: this.url } })
    const jobs = await queue.getJobs(['wait'], 0, -1, true)
    await queue.close()
    return jobs.map(({ id, data, opts }) => ({ id, body: data, ...opts.headers }))
  }
}
