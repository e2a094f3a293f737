import { join } from 'node:path'
import { freePorts } from '../../../src/demo/local-databases/index.ts'
import type { WaitingMessage } from '../../../src/workflows/messages/index.ts'
import type { Broker, BrokerSetting, Received } from './broker.support.ts'
import { Server } from './server.support.ts'

/** The parts of `@nats-io/transport-node` and `@nats-io/jetstream` that are used here. */
interface Transport {
  connect(options: object): Promise<Connection>
}
interface Connection {
  close(): Promise<void>
}
interface Jetstream {
  jetstreamManager(connection: Connection): Promise<Manager>
}
interface Manager {
  readonly streams: {
    add(options: object): Promise<unknown>
    info(name: string): Promise<{ readonly state: { readonly first_seq: number; readonly last_seq: number } }>
    getMessage(name: string, query: { readonly seq: number }): Promise<StoredMessage>
  }
}
interface StoredMessage {
  readonly header: { get(name: string): string }
  json(): Received['body']
}

/** Larger messages are refused, bytes. */
const LARGE = 10_000

export class Nats implements Broker {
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
      this.url = `127.0.0.1:${port}`
      const command = [program, '--addr', '127.0.0.1', '--port', String(port), '--jetstream', '--store_dir', folder]
      this.#server = new Server({ command, port, logFile: join(folder, 'log') })
    }
    await this.#server.start()
  }

  async kill(): Promise<void> {
    await this.#server?.kill()
  }

  stop(): Promise<void> {
    return this.kill()
  }

  open(): Promise<void> {
    return this.#use(async ({ streams }) => {
      await streams.add({ name: 'sales', subjects: ['sales'], max_msg_size: LARGE })
    })
  }

  async rejectable(): Promise<Partial<WaitingMessage>> {
    return { body: JSON.stringify('x'.repeat(LARGE)) }
  }

  consume(): Promise<readonly Received[]> {
    return this.#use(async ({ streams }) => {
      const { state } = await streams.info('sales')
      const received: Received[] = []
      for (let seq = state.first_seq; seq <= state.last_seq; seq++) {
        const message = await streams.getMessage('sales', { seq })
        received.push({
          id: message.header.get('Nats-Msg-Id'),
          body: message.json(),
          tenant: message.header.get('tenant'),
        })
      }
      return received
    })
  }

  async #use<T>(work: (manager: Manager) => Promise<T>): Promise<T> {
    const { load } = this.#setting
    const connection = await (load('@nats-io/transport-node') as Transport).connect({ servers: this.url })
    try {
      return await work(await (load('@nats-io/jetstream') as Jetstream).jetstreamManager(connection))
    } finally {
      await connection.close()
    }
  }
}
