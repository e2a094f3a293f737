import { createInterface } from 'node:readline'
import pg from 'pg'
import type * as client from '../../src/client/index.ts'
import type * as postgresModule from '../../src/databases/postgres/index.ts'
import { credit, debit, driveAccounts, nextGid } from '../lib/accounts.ts'
import { built } from '../lib/built.ts'
import { DurableFile } from '../lib/disk.ts'

/** `node-application.ts WAY DIRECTORY LEFT-URL RIGHT-URL [COORDINATOR…]`: what Load.java, Narayana.java and Atomikos.java do. */
export type NodeWay = 'byHand' | 'deciding' | 'embedded' | 'fleet'

/** Connections to each database: one for each caller. */
const POOL_SIZE = 32

type Transfer = (account: number) => Promise<void>

const [way, directory = '', leftUrl, rightUrl, ...coordinators] = process.argv.slice(2)
// With a deciding database, recovery keeps one more session free.
const max = way === 'deciding' ? POOL_SIZE + 1 : POOL_SIZE
// Sessions stay, as in the Java pools.
const [left, right] = [leftUrl, rightUrl].map(
  (connectionString) => new pg.Pool({ connectionString, max, idleTimeoutMillis: 0 }),
) as [pg.Pool, pg.Pool]

async function withConcordat(): Promise<Transfer> {
  const { Concordat } = await built<typeof client>('client')
  const { postgres } = await built<typeof postgresModule>('databases/postgres')
  const [from, to] = [postgres(left, { name: 'left' }), postgres(right, { name: 'right' })]
  const concordat =
    way === 'embedded'
      ? await Concordat.embedded({ dataDir: directory, resources: [from, to] })
      : new Concordat(way === 'deciding' ? { decideIn: from, resources: [from, to], create: true } : { coordinators })
  return (account) =>
    concordat.transaction(async () => {
      await from.query(debit(account))
      await to.query(credit(account))
    })
}

/** Two-phase commit with one durable write as the decision's log, which is never read again. */
async function byHand(): Promise<Transfer> {
  const log = await DurableFile.create(directory)
  return async (account) => {
    const gid = nextGid()
    const [from, to] = await Promise.all([left.connect(), right.connect()])
    const both = (sql: string) => Promise.all([from.query(sql), to.query(sql)])
    await both('BEGIN')
    await from.query(debit(account))
    await to.query(credit(account))
    await both(`PREPARE TRANSACTION '${gid}'`)
    await log.write()
    await both(`COMMIT PREPARED '${gid}'`)
    from.release()
    to.release()
  }
}

const transfer = await (way === 'byHand' ? byHand() : withConcordat())
console.log('ready')
for await (const line of createInterface({ input: process.stdin })) {
  const [, callers, seconds] = line.split(' ').map(Number) as [number, number, number]
  const { latencies, elapsedMs } = await driveAccounts(callers, seconds, transfer)
  console.log(JSON.stringify({ count: latencies.length, elapsedMs }))
}
// The benchmark has ended.
process.exit(0)
