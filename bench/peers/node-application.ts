// `node-application.ts NAME DIRECTORY LEFT-URL RIGHT-URL [COORDINATOR…]` does what Load.java, Narayana.java and Atomikos.java do.
import { createInterface } from 'node:readline'
import type * as client from '../../src/client/index.ts'
import type * as postgresModule from '../../src/databases/postgres/index.ts'
import { debit, driveAccounts, nextGid, openPool, type Transfer } from '../lib/accounts.ts'
import { built } from '../lib/built.ts'
import { DurableFile } from '../lib/disk.ts'
import { openCredited } from './credited-database.ts'
import { withDecisionRow } from './decision-row.ts'

/** Connections to each database: one for each caller. */
const POOL_SIZE = 32

const [name = '', directory = '', leftUrl = '', rightUrl = '', ...coordinators] = process.argv.slice(2)
// With a deciding database, recovery keeps one more session free.
const sessions = name === 'deciding' ? POOL_SIZE + 1 : POOL_SIZE
const left = openPool(leftUrl, sessions)
const right = openCredited(rightUrl, sessions)

async function withConcordat(): Promise<Transfer> {
  const { Concordat } = await built<typeof client>('client')
  const { postgres } = await built<typeof postgresModule>('databases/postgres')
  const [from, to] = [postgres(left, { name: 'left' }), await right.participant()]
  const resources = [from, to.resource]
  const concordat =
    name === 'embedded'
      ? await Concordat.embedded({ data: directory, resources })
      : new Concordat(name === 'deciding' ? { decideIn: from, resources, create: true } : { coordinators })
  return (account) =>
    concordat.transaction(async () => {
      await from.query(debit(account))
      await to.credit(account)
    })
}

/** Two independent transactions. A crash between their commits loses or creates money. */
async function plain(): Promise<Transfer> {
  return async (account) => {
    const [from, to] = await Promise.all([left.connect(), right.connect()])
    await Promise.all([from.query('BEGIN'), to.begin()])
    await from.query(debit(account))
    await to.credit(account)
    await Promise.all([from.query('COMMIT'), to.commit()])
    from.release()
    to.release()
  }
}

/** Two-phase commit. The decision is one durable write to a file, which is never read. */
async function byHand(): Promise<Transfer> {
  const log = await DurableFile.create(directory)
  return async (account) => {
    const gid = nextGid()
    const [from, to] = await Promise.all([left.connect(), right.connect()])
    await Promise.all([from.query('BEGIN'), to.beginBranch(gid)])
    await from.query(debit(account))
    await to.credit(account)
    await Promise.all([from.query(`PREPARE TRANSACTION '${gid}'`), to.prepare(gid)])
    await log.write()
    await Promise.all([from.query(`COMMIT PREPARED '${gid}'`), to.commitPrepared(gid)])
    from.release()
    to.release()
  }
}

const HAND_WRITTEN: Readonly<Record<string, () => Promise<Transfer>>> = {
  plain,
  byHandRow: () => withDecisionRow(left, right),
  byHand,
}
const transfer = await (HAND_WRITTEN[name] ?? withConcordat)()
// The benchmark stops its applications with this signal, and Node.js writes a CPU profile only at a normal exit.
process.once('SIGTERM', () => process.exit(0))
console.log('ready')
for await (const line of createInterface({ input: process.stdin })) {
  const [, callers, seconds] = line.split(' ').map(Number) as [number, number, number]
  const { latencies, elapsedMs } = await driveAccounts(callers, seconds, transfer)
  console.log(JSON.stringify({ count: latencies.length, elapsedMs }))
}
// The benchmark has ended.
process.exit(0)
