import { once } from 'node:events'
import { type AddressInfo, createServer, connect as dial, type Socket } from 'node:net'
import { expect, test } from 'vitest'
import { CONTRACT_CLUSTER, newIdentity } from '../../lab/contracts/resource.contract.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { VirtualClock } from '../../lab/support/base/virtual-clock.ts'
import { type BranchSession, PoolWatch } from '../../src/databases/sql/index.ts'
import { sendIn } from '../../src/workflows/sql-tables/table-sessions.ts'
import {
  connect,
  type Database,
  type Driver,
  hurried,
  isPostgres,
  type Servers,
  type Shop,
  withPort,
} from './drivers.support.ts'

const STRIDE = amount(5, 1)

/** From a chosen message on, its connection passes on nothing: no data, no FIN and no RST. A message is one read, in either direction. */
async function stallingProxy(targetPort: number) {
  const sockets: Socket[] = []
  const stalled = Promise.withResolvers<Socket>()
  let left = Number.POSITIVE_INFINITY
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => {
    const target = dial({ port: targetPort, host: '127.0.0.1', allowHalfOpen: true, noDelay: true })
    let isSilent = false
    const relay = (from: Socket, to: Socket): void => {
      sockets.push(from)
      from
        .on('error', () => {})
        .on('end', () => isSilent || to.end())
        .on('close', () => isSilent || to.destroy())
      from.on('data', (message) => {
        if (left-- === 0) {
          isSilent = true
          stalled.resolve(client)
        }
        if (!isSilent) to.write(message)
      })
    }
    relay(client, target)
    relay(target, client)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    port: (server.address() as AddressInfo).port,
    stalled: stalled.promise,
    stallAfter(messages: number): void {
      left = messages
    },
    close(): void {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}

/** Whether the row with an id must exist. Undefined while that is unknown. */
type Told = Map<number, boolean | undefined>

/** Every kind of Concordat's own statements, in the only session of a new pool. */
async function work(driver: Driver, { resource, send }: Database, clock: VirtualClock, first: number, told: Told) {
  /** As a transaction's deadline would, it aborts a branch whose statement or vote is late. */
  const inTime = async <T>(branch: BranchSession<unknown>, step: Promise<T>): Promise<T> => {
    const deadline = clock.after(1_000, () => void branch.abort().catch(() => {}))
    return step.finally(() => clock.cancel(deadline))
  }
  const write = async (id: number, identity = newIdentity()): Promise<BranchSession<unknown>> => {
    const branch = await resource.begin(identity, { mayDeferBegin: true })
    told.set(id, false)
    await inTime(branch, send(branch, 'INSERT INTO seats VALUES ($1, 0)', id))
    return branch
  }
  const commit = async (id: number, branch: BranchSession<unknown>): Promise<void> => {
    told.set(id, undefined)
    await branch.commitOnePhase(1_000).catch((error) => {
      if (error.code === 'BRANCH_ABORTED') told.set(id, false)
      throw error
    })
    told.set(id, true)
  }

  const prepared = await write(first)
  if ((await inTime(prepared, prepared.prepare())).kind !== 'commit') throw new Error('no vote')
  told.set(first, undefined)
  await prepared.commit().catch((error) => prepared.handOver().then(() => Promise.reject(error)))
  told.set(first, true)

  await (await write(first + 1)).abort()

  const changing = await write(first + 2)
  if (driver === 'postgres.js')
    await inTime(changing, send(changing, "SELECT set_config('a.b', $1::int::text, false)", 1))
  await commit(first + 2, changing)

  const store = resource.decisionStore!({ table: 'decisions', create: true })
  const { server } = await store.transact((tables) => tables.state())
  const identity = newIdentity()
  const deciding = await write(first + 3, identity)
  const row = { txid: identity.txid, others: [], server, idleMsMax: 60_000 }
  await inTime(deciding, store.insertCommitRow(deciding as never, row))
  await commit(first + 3, deciding)

  await PoolWatch.of(resource)!.autocommit((client) => sendIn(resource.kind, client)('SELECT 1'))
  await resource.check()
}

/** @returns whether the work had as many messages */
async function stallAt(message: number, driver: Driver, shop: Shop, told: Told): Promise<boolean> {
  const proxy = await stallingProxy(shop.port)
  const clock = new VirtualClock(Date.now())
  const own = driver === 'postgres.js' ? { cancel_timeout: 0.2 } : {}
  const database = connect(driver, withPort(shop.url, proxy.port), { max: 1, clock, witness: true, own })
  // The drivers limit the time to connect themselves.
  await database.query('SELECT 1')
  proxy.stallAfter(message)
  const working = work(driver, database, clock, 10 * (message + 1), told)
  const client = await Promise.race([proxy.stalled, working])
  proxy.stallAfter(Number.POSITIVE_INFINITY)
  if (client !== undefined) {
    const closed =
      client.readableEnded || client.destroyed ? undefined : Promise.any([once(client, 'end'), once(client, 'error')])
    await hurried(clock, Promise.allSettled([working, closed]))
    // In half of the cases, the pool must end without having replaced its connection.
    if (message % 4 < 2) await hurried(clock, database.query('SELECT 1'))
  }
  await hurried(clock, database.end())
  proxy.close()
  return client !== undefined
}

export function testStalls(servers: Servers, driver: Driver): void {
  test('P7: whichever message is the last that a connection passes, it is closed, its pool ends, and no answer is wrong', async () => {
    const shop = await servers.shop(driver)
    const { resource } = connect(driver, shop.url, { witness: true })
    // Afterwards every case has the same messages.
    await resource.check()
    await resource.decisionStore!({ table: 'decisions', create: true }).transact(async () => {})
    const told: Told = new Map()
    let message = SEED % STRIDE
    while (await stallAt(message, driver, shop, told)) message += STRIDE
    expect(message).toBeGreaterThan(isPostgres(driver) ? 40 : 80)
    const ids = await shop.ids()
    expect([...told].filter(([id, exists]) => exists === !ids.includes(id))).toEqual([])
    for (const branch of await resource.inDoubt.list(CONTRACT_CLUSTER)) await resource.inDoubt.abort(branch)
  })
}
