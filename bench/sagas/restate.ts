import { createServer } from 'node:http2'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { until } from '../../src/demo/local-fleet/index.ts'
import { Processes } from '../lib/processes.ts'
import { accountOf, type Contender, changeOnce, openDatabase, type Setting, type Workload } from './contender.ts'

/** The parts of `@restatedev/restate-sdk` and `@restatedev/restate-sdk-clients` that are used here. */
interface Sdk {
  service(definition: object): object
  endpoint(): Endpoint
  readonly TerminalError: new (message: string) => Error
}
interface Endpoint {
  bind(service: object): Endpoint
  setLogger(logger: () => void): Endpoint
  http2Handler(): Parameters<typeof createServer>[1]
}
interface Clients {
  connect(options: object): {
    serviceClient(service: object): Record<Workload, (account: number, options: object) => Promise<void>>
  }
  readonly rpc: { opts(options: object): object }
}
interface Context {
  request(): { readonly id: string }
  run(name: string, work: () => Promise<unknown>): Promise<unknown>
}

/** Handlers of Restate, with its own server. The steps note their ids in the application's database. */
export async function openRestate({ urls, sessions, directory, packages }: Setting): Promise<Contender> {
  const load = createRequire(join(packages, 'package.json'))
  const sdk = load('@restatedev/restate-sdk') as Sdk
  const { connect, rpc } = load('@restatedev/restate-sdk-clients') as Clients
  const [left, right] = [openDatabase(urls[0], sessions), openDatabase(urls[1], sessions)]

  const code: Record<Workload, (context: Context, account: number) => Promise<void>> = {
    steps: async (context, account) => {
      for (const step of [0, 1, 2]) await add(context, left, `${step}`, accountOf(account, step), 1)
    },
    transfer: async (context, account) => {
      await add(context, left, 'take', account, -1)
      await add(context, right, 'give', account, 1)
    },
    calls: async (context) => {
      for (const step of [0, 1, 2]) await context.run(`${step}`, async () => 'done')
    },
    refused: async (context, account) => {
      const done: number[] = []
      try {
        for (const step of [0, 1]) {
          done.push(step)
          await add(context, left, `${step}`, accountOf(account, step), 1)
        }
        await context.run('2', async () => {
          throw new sdk.TerminalError('no')
        })
      } catch {
        for (const step of done.reverse()) await add(context, left, `undo ${step}`, accountOf(account, step), -1)
      }
    },
  }
  const service = sdk.service({ name: 'bench', handlers: code })
  const [own = 0, ingress = 0, admin = 0, node = 0] = await freePorts(4)
  const endpoint = createServer(
    sdk
      .endpoint()
      .bind(service)
      .setLogger(() => {})
      .http2Handler(),
  )
  endpoint.listen(own, '127.0.0.1')
  const processes = new Processes()
  const platform = `@restatedev/restate-server-${process.platform}-${process.arch}`
  processes.start(join(packages, 'node_modules', platform, 'bin/restate-server'), ['--no-logo'], {
    stdio: 'ignore',
    env: {
      PATH: process.env.PATH,
      RESTATE_BASE_DIR: join(directory, 'restate'),
      RESTATE_DISABLE_TELEMETRY: 'true',
      RESTATE_LISTEN_MODE: 'tcp',
      RESTATE_BIND_ADDRESS: `127.0.0.1:${node}`,
      RESTATE_ADVERTISED_ADDRESS: `http://127.0.0.1:${node}`,
      RESTATE_INGRESS__BIND_ADDRESS: `127.0.0.1:${ingress}`,
      RESTATE_ADMIN__BIND_ADDRESS: `127.0.0.1:${admin}`,
    },
  })
  await register(`http://127.0.0.1:${admin}/deployments`, `http://127.0.0.1:${own}`)
  const client = connect({ url: `http://127.0.0.1:${ingress}` }).serviceClient(service)
  return {
    // The key makes it one invocation, however often it is asked for.
    run: (workload, id, account) => client[workload](account, rpc.opts({ idempotencyKey: id })),
    close: async () => {
      await processes.stop()
      endpoint.close()
      await Promise.all([left.end(), right.end()])
    },
  }
}

async function add(
  context: Context,
  sql: ReturnType<typeof openDatabase>,
  step: string,
  account: number,
  amount: number,
): Promise<void> {
  const id = `${context.request().id}/${step}`
  await context.run(step, () => changeOnce(sql, id, account, amount))
}

/** Tells the server where the handlers are, as soon as it answers. */
async function register(url: string, uri: string): Promise<void> {
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ uri }) }
  await until('Restate takes the handlers', async () => (await fetch(url, request).catch(() => undefined))?.ok)
}
