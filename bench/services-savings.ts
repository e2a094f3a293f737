import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { join } from 'node:path'
import type * as http from '../src/participant/http/index.ts'
import { BRANCH_HEADER } from '../src/protocol/index.ts'
import { built } from './lib/built.ts'
import { DurableFile } from './lib/disk.ts'

export interface SavingsOptions {
  readonly port: number
  readonly clusterId: string
  readonly secret: string
  readonly directory: string
}

/** Where the application calls it. */
export const SAVINGS_PATHS = {
  credit: '/credit',
  creditAndVote: '/credit-and-vote',
  handCredit: '/hand/credit',
  handCommit: '/hand/commit',
} as const

const { httpParticipant } = await built<typeof http>('participant/http')

/** What is set aside or booked is on disk before the answer. */
class Credits {
  readonly #aside = new Set<string>()
  readonly #file: DurableFile
  #booked = 0

  constructor(file: DurableFile) {
    this.#file = file
  }

  get booked(): number | undefined {
    return this.#aside.size === 0 ? this.#booked : undefined
  }

  has(id: string): boolean {
    return this.#aside.has(id)
  }

  async setAside(id: string): Promise<void> {
    await this.#file.write()
    this.#aside.add(id)
  }

  async book(id: string): Promise<void> {
    if (!this.#aside.has(id)) return
    await this.#file.write()
    if (this.#aside.delete(id)) this.#booked += 1
  }

  drop(id: string): void {
    this.#aside.delete(id)
  }
}

/** The service's process of `services`: it keeps credits. One port has both ways: with Concordat, and by hand. */
export async function open({ port, clusterId, secret, directory }: SavingsOptions) {
  const store = new Credits(await DurableFile.create(directory))
  const savings = await httpParticipant({
    name: 'savings',
    cluster: clusterId,
    journal: join(directory, 'savings-journal'),
    credentials: { secret },
    prepare({ gid }) {
      if (!store.has(gid)) throw new Error('nothing was set aside')
    },
    commit: ({ gid }) => store.book(gid),
    abort: ({ gid }) => store.drop(gid),
  })
  const concordat = savings.node()
  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const header = (name: string): string => String(request.headers[name])
    const { url } = request
    request.resume()
    if (url === SAVINGS_PATHS.credit || url === SAVINGS_PATHS.creditAndVote) {
      const ticket = header(BRANCH_HEADER)
      await savings.work(ticket, ({ gid }) => store.setAside(gid))
      if (url === SAVINGS_PATHS.creditAndVote) response.writeHead(200, await savings.vote(ticket))
    } else if (url === SAVINGS_PATHS.handCredit) await store.setAside(header('transfer'))
    else await store.book(header('transfer'))
    response.end('done')
  }
  const server = createServer((request, response) => {
    if (request.url?.startsWith('/concordat/')) concordat(request, response)
    else answer(request, response).catch((error: unknown) => response.writeHead(500).end(String(error)))
  })
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve))
  return {
    /** How many credits are booked; undefined while some are set aside. */
    booked: async (): Promise<number | undefined> => store.booked,
  }
}
