import { describe, expect, test } from 'vitest'
import { makeGid, parseBranchId, parseClusterId, parseTxid } from '../../../src/base/index.ts'
import { ConnectionPool, type DatabaseConnection } from './connections.ts'
import type { ServerFaults } from './host.ts'
import { type Engine, SimDatabase } from './index.ts'
import { loopbackOfTest } from './loopback.ts'
import type { DatabaseRequest } from './requests.ts'
import type { SimDatabaseOptions } from './server.ts'

const GID = makeGid(parseClusterId('test'), parseTxid('01890a5d-ac96-774b-bcce-b302099a8057'), parseBranchId(0))
const BEGIN: DatabaseRequest = { kind: 'begin' }
const PREPARE: DatabaseRequest = { kind: 'prepare', gid: GID }
const COMMIT_PREPARED: DatabaseRequest = { kind: 'settle', gid: GID, verb: 'COMMIT' }

function insert(k: number): DatabaseRequest {
  return { kind: 'insert', table: 't', row: { k } }
}

function makeWorld(engine: Engine, options: Partial<SimDatabaseOptions> = {}) {
  const net = loopbackOfTest()
  const database = new SimDatabase({ name: 'db', engine, ...options })
  database.store.createTable('t', 'k')
  let process = net.host()
  database.serve(process)
  const pool = new ConnectionPool(net.host(), 'db', 10)
  return {
    database,
    open: () => pool.acquire(),
    rows: () => database.store.committedRows('t').map(({ k }) => k),
    crash: async () => {
      process.kill()
      database.crash()
      process = net.host()
      database.serve(process)
      await turns()
    },
  }
}

async function turns(): Promise<void> {
  for (let i = 0; i < 20; i++) await new Promise(setImmediate)
}

/** The answer to a request, or the error. */
function ask(session: DatabaseConnection, request: DatabaseRequest): Promise<unknown> {
  return session.run(request).catch(({ message }: Error) => message)
}

/** Sends one request while the fault is on. */
async function askWith(faults: ServerFaults, fault: keyof ServerFaults, session: DatabaseConnection): Promise<unknown> {
  Object.assign(faults, { [fault]: 1 })
  const answer = await ask(session, insert(2))
  Object.assign(faults, { [fault]: 0 })
  await turns()
  return answer
}

describe.each<Engine>(['postgres', 'mariadb'])('a simulated %s', (engine) => {
  test('carries a statement out and loses the answer, or loses the statement', async () => {
    const { database, open, rows } = makeWorld(engine)
    expect(await askWith(database.faults, 'loseRequestChance', await open())).toContain('is gone')
    expect(rows()).toEqual([])
    expect(await askWith(database.faults, 'loseAnswerChance', await open())).toContain('is gone')
    expect(rows()).toEqual([2])
  })

  test('ends a session with a farewell, and rolls its work back', async () => {
    const { database, open, rows } = makeWorld(engine)
    const session = await open()
    for (const request of [BEGIN, insert(1)]) await session.run(request)
    expect(await askWith(database.faults, 'terminateChance', session)).toContain('killed')
    expect([rows(), database.store.lockedRows()]).toEqual([[], []])
  })

  test('a session at work does not notice that its client has gone, and rolls back afterwards', async () => {
    const { open, rows } = makeWorld(engine)
    const [holder, waiting, third] = [await open(), await open(), await open()]
    for (const request of [BEGIN, insert(1)]) await holder.run(request)
    await waiting.run(BEGIN)
    void ask(waiting, insert(1))
    await turns()
    waiting.discard()
    const last = ask(third, insert(1))
    await holder.run({ kind: 'rollBack' })
    // The row is free only after the second session has noticed its end.
    expect(await last).toBeUndefined()
    expect(rows()).toEqual([1])
  })

  test('refuses newcomers when it is full', async () => {
    const { open } = makeWorld(engine, { connectionsMax: 1 })
    await open()
    await expect(open()).rejects.toThrow('connectionsFull')
  })

  test('a crash in the middle of phase two leaves the branch prepared, and rolls back all others', async () => {
    const { database, open, rows, crash } = makeWorld(engine)
    const [session, other] = [await open(), await open()]
    for (const request of [BEGIN, insert(1), PREPARE]) await session.run(request)
    for (const request of [BEGIN, insert(2)]) await other.run(request)
    database.faults.settleMs = [10_000, 10_000]
    const settling = ask(session, COMMIT_PREPARED)
    await turns()
    await crash()
    expect(await settling).toContain('is gone')
    expect([rows(), database.store.lockedRows()]).toEqual([[], ['t/1']])
    database.faults.settleMs = [0, 0]
    expect(await ask(await open(), COMMIT_PREPARED)).toBe('done')
    expect(rows()).toEqual([1])
  })

  test('a branch that is being ended is busy for all others', async () => {
    const { database, open } = makeWorld(engine)
    const session = await open()
    for (const request of [BEGIN, insert(1), PREPARE]) await session.run(request)
    session.discard()
    await turns()
    database.faults.settleMs = [500, 500]
    const settling = ask(await open(), COMMIT_PREPARED)
    await turns()
    expect(await ask(await open(), COMMIT_PREPARED)).toBe('busy')
    expect(await settling).toBe('done')
    expect(await ask(await open(), COMMIT_PREPARED)).toBe('unknownGid')
  })
})

test('an error fails the whole transaction in PostgreSQL, and in MariaDB its own statement', async () => {
  const outcomes: unknown[] = []
  for (const engine of ['postgres', 'mariadb'] as const) {
    const { open, rows } = makeWorld(engine)
    const session = await open()
    for (const request of [BEGIN, insert(1), { kind: 'nonsense' }, PREPARE] as const) await ask(session, request)
    outcomes.push([await ask(session, COMMIT_PREPARED), rows()])
  }
  expect(outcomes).toEqual([
    ['unknownGid', []],
    ['done', [1]],
  ])
})
