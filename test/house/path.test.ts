import { createHook, executionAsyncId } from 'node:async_hooks'
import { readFileSync } from 'node:fs'
import { Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { silentLogger } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { configSchema } from '../../src/coordinator/config/config.ts'
import { CoordinatorServer } from '../../src/coordinator/server/index.ts'
import { postgres } from '../../src/exports/postgres.ts'
import { testFolder, testPool, testServers } from '../support/fixtures.support.ts'

const FILES_MAX = 42

/** These send the transfer's statements and its commit request. A slow transfer also causes reports, which are not on its way. */
const SENDERS = [
  'databases/postgres/pg/driver.ts',
  'databases/postgres/pg/guarded-client.ts',
  'client/connection/request-table.ts',
]

/**
 * The files on the call stacks that lead to the writes of one transaction, across `await` and timers: from `transaction()` to each
 * socket, and from the coordinator's session to its disk. It stops at the decision.
 */
async function traced(server: CoordinatorServer, transfer: () => Promise<void>): Promise<ReadonlySet<string>> {
  const found = new Set<string>()
  let isDecided = false
  const note = (files: ReadonlySet<string>, from: string, through: readonly string[]): void => {
    if (isDecided || !files.has(from) || !through.some((file) => files.has(file))) return
    // One claim serves many transactions, but a traced transfer is slow enough to need its own.
    for (const file of files) if (file !== 'coordinator/commit/claim-recorder.ts') found.add(file)
  }
  const unobserve = server.coordinator.observe({
    decided() {
      isDecided = true
    },
  })
  await onWrites(transfer, (target, files) => {
    if (target === 'socket') note(files, 'client/concordat.ts', SENDERS)
    else note(files, 'coordinator/server/client-session.ts', ['coordinator/commit/proposal-queue.ts'])
  }).finally(unobserve)
  return found
}

/** Reports each write of `work` with the files on its call stack, across `await` and timers. */
async function onWrites(
  work: () => Promise<unknown>,
  listener: (target: 'socket' | 'file', files: ReadonlySet<string>) => void,
): Promise<void> {
  const callers = new Map<number, ReadonlySet<string>>()
  const here = (): ReadonlySet<string> => {
    const frames = [...new Error('here').stack!.matchAll(/.*\/src\/([\w/-]+\.ts):/g)].map(([, file]) => file!)
    return new Set([...(callers.get(executionAsyncId()) ?? []), ...frames])
  }
  const hook = createHook({
    init(id, type) {
      callers.set(id, here())
      if (type === 'FSREQCALLBACK') listener('file', callers.get(id)!)
    },
  })
  const { write } = Socket.prototype
  const { stackTraceLimit } = Error
  Socket.prototype.write = function (this: Socket, ...args: never[]) {
    listener('socket', here())
    return Reflect.apply(write, this, args)
  }
  Error.stackTraceLimit = 200
  hook.enable()
  try {
    await work()
  } finally {
    hook.disable()
    Error.stackTraceLimit = stackTraceLimit
    Socket.prototype.write = write
  }
}

test('few files are on the path from transaction() to the log', async () => {
  const database = await testServers().startPostgres()
  const [flights, hotels] = ['flights', 'hotels'].map((name) =>
    postgres(testPool({ connectionString: database.url() }), { name, admission: false }),
  )
  await flights!.query('create table seats (taken int)')
  const members = [{ id: 1, address: '127.0.0.1:7400' }]
  const resources = ['flights', 'hotels'].map((name) => ({ name, kind: 'postgres', url: database.url() }))
  const config = configSchema.parse({
    cluster: 'trips',
    node: 1,
    data: testFolder(),
    members,
    resources,
    listen: '127.0.0.1:0',
  })
  const server = await CoordinatorServer.start(config, silentLogger)
  onTestFinished(() => server.stop())
  const concordat = new Concordat({ coordinators: `127.0.0.1:${server.port}`, logger: { ...silentLogger } })
  onTestFinished(() => concordat.close())
  const transfer = () =>
    concordat.transaction(async () => {
      for (const each of [flights!, hotels!]) await each.query('insert into seats values (1)')
    })

  // The usual way is what several transactions have in common. A record that shares another one's write shows only a part of it.
  const ways: ReadonlySet<string>[] = []
  for (let tries = 0; ways.length < 5 && tries < 200; tries++) {
    const way = await traced(server, transfer)
    if (way.has('wal/node-disk.ts') && way.has('client/connection/request-table.ts')) ways.push(way)
    // Otherwise the record of its end would be written during the next one.
    await expect.poll(() => server.coordinator.isBusy).toBe(false)
  }
  expect(ways).toHaveLength(5)
  const usual = [...ways[0]!].filter((file) => ways.every((way) => way.has(file)))
  expect(usual).toEqual(expect.arrayContaining(['client/commit/committer.ts', 'consensus/replica/raft-driver.ts']))
  expect(usual.length, usual.join('\n')).toBeLessThanOrEqual(FILES_MAX)
})

test('ARCHITECTURE.md shows the files that a plain query is handed through', async () => {
  const database = await testServers().startPostgres()
  const flights = postgres(testPool({ connectionString: database.url() }), { name: 'flights' })
  await using concordat = new Concordat({ decideIn: flights, create: true })
  const query = () => flights.query('select $1::int', [7])
  let way: ReadonlySet<string> = new Set()
  await concordat.transaction(async () => {
    await query()
    await onWrites(query, (_, files) => {
      if (files.has('databases/sql/branch/statement-queue.ts')) way = files
    })
  })
  const architecture = readFileSync(new URL('../../ARCHITECTURE.md', import.meta.url), 'utf8')
  const shown = /## One statement\n(.*?)\nEight rules/s.exec(architecture)![1]!
  // These only run the callback.
  const around = ['client/transaction-runner.ts', 'client/tracing.ts', 'databases/sql/context/context.ts']
  expect(way).toContain('databases/postgres/pg/guarded-client.ts')
  expect([...way].filter((file) => !shown.includes(file) && !around.includes(file))).toEqual([])
})
