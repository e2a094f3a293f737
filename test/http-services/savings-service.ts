import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { open, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import fastify from 'fastify'
import { ConcordatError } from '../../src/base/index.ts'
import { armFromEnvironment } from '../../src/operator/cli/serve/armed-failpoint.ts'
import { httpParticipant } from '../../src/participant/http/index.ts'
import { BRANCH_HEADER } from '../../src/protocol/index.ts'

/** What a test tells a service that keeps savings: credits, each a file, `aside` until the branch is committed. */
export interface SavingsOrders {
  readonly clusterId: string
  readonly port: number
  readonly secret: string
  readonly journal: string
  readonly store: string
}

armFromEnvironment(process.env, console.error)
const { clusterId, port, secret, journal, store } = JSON.parse(process.argv[2] ?? '') as SavingsOrders

const aside = (gid: string): string => join(store, 'aside', gid)
const booked = (gid: string): string => join(store, 'booked', gid)

function unlessMissing(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ENOENT') throw error
}

const savings = await httpParticipant({
  name: 'savings',
  cluster: clusterId,
  journal,
  credentials: { secret },
  prepare({ gid }) {
    if (!existsSync(aside(gid))) throw new Error('nothing was set aside')
  },
  async commit({ gid }) {
    await rename(aside(gid), booked(gid)).catch(unlessMissing)
    return existsSync(booked(gid)) ? undefined : 'unknown'
  },
  abort: ({ gid }) => rm(aside(gid), { force: true }),
})

/** All of it or nothing, and on disk. */
async function setAside(gid: string, amount: number): Promise<void> {
  if (!Number.isFinite(amount)) throw new Error('that is no amount')
  const unfinished = join(store, `${gid}.new`)
  const file = await open(unfinished, 'w')
  await file.writeFile(String(amount))
  await file.sync()
  await file.close()
  await rename(unfinished, aside(gid))
}

const app = fastify()
await app.register(savings.fastify(), { prefix: '/concordat' })
app.post('/credit', async (request, reply) => {
  try {
    const { amount, isLast } = request.body as { readonly amount: number; readonly isLast?: boolean }
    const ticket = String(request.headers[BRANCH_HEADER])
    await savings.work(ticket, ({ gid }) => setAside(gid, amount))
    if (isLast === true) reply.headers(await savings.vote(ticket))
    return { done: 'set aside' }
  } catch (error) {
    return reply.code(error instanceof ConcordatError ? 409 : 500).send(String(error))
  }
})
app.get('/balance', async () => {
  const files = readdirSync(join(store, 'booked'))
  return files.reduce((sum, file) => sum + Number(readFileSync(booked(file), 'utf8')), 0)
})
app.get('/open', async () => savings.open())
await app.listen({ host: '127.0.0.1', port })
console.log(port)
