import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { FakeFleet } from '../../lab/support/client/fake-coordinators.ts'
import { type MemoryBranch, MemoryResource } from '../../lab/support/client/memory-resource.ts'
import { ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
import { SECRET } from '../../lab/support/joined-call.ts'
import { silentLogger, sleep, systemClock } from '../base/index.ts'
import { BranchEscapedError, BranchOutcomeUnknownError } from '../databases/sql/index.ts'
import { joining } from '../participant/joining/index.ts'
import { Concordat, type Transaction, type TransactionOptions } from './index.ts'

// Every order of an escape and another failure. The adapters' tests show that real servers report escapes in these ways.

const flights = new MemoryResource('flights')
const hotels = new MemoryResource('hotels')
const conflict = Object.assign(new Error('a conflict'), { retryable: true })
const ABORTED = { kind: 'outcome', outcome: { kind: 'aborted', reason: 'presumed', participant: undefined } } as const
const logger = { ...silentLogger, error: vi.fn() }
let coordinators: ScriptedCoordinators
let concordat: Concordat

beforeEach(() => {
  logger.error.mockClear()
  coordinators = new ScriptedCoordinators()
  coordinators.commit = coordinators.inquire = async () => ABORTED
  concordat = Concordat.over(coordinators, { logger, secret: SECRET })
  return () => concordat.close()
})

function escapeNow(branch: MemoryBranch): void {
  branch.poisonedBy = new BranchEscapedError(branch.gid)
}

function escapeAtRollback(branch: MemoryBranch): void {
  branch.abort = async () => {
    escapeNow(branch)
    return { kind: 'done' }
  }
}

async function expectEscape(work: (tx: Transaction, caller: AbortController) => unknown, more: object): Promise<void> {
  const txids: string[] = []
  const caller = new AbortController()
  const ended = concordat.transaction({ attempts: 3, signal: caller.signal }, (tx) => {
    txids.push(tx.txid)
    return work(tx, caller)
  })
  await expect(ended).rejects.toMatchObject({ code: 'BRANCH_ESCAPED', retryable: false, resource: 'flights', ...more })
  expect(txids).toHaveLength(1)
  expect(await concordat.outcome(txids[0]!)).toBe('unknown')
}

test.each([escapeNow, escapeAtRollback])(
  'P10: escapes replace the error of the callback, and name every database (%#)',
  (leave) =>
    expectEscape(
      async (tx) => {
        for (const resource of [flights, hotels]) leave(await tx.enlist(resource))
        throw conflict
      },
      { cause: conflict, resources: ['flights', 'hotels'], message: expect.stringMatching(/"flights".*"hotels"/) },
    ),
)

test('P10: an escape replaces an abort from outside', () =>
  expectEscape(
    async (tx, caller) => {
      escapeAtRollback(await tx.enlist(flights))
      caller.abort()
      await Promise.withResolvers<void>().promise
    },
    { cause: { reason: 'cancelled' } },
  ))

test('P10: an escape in a vote is reported although another branch refused first', () =>
  expectEscape(
    async (tx) => {
      const [first, second] = [await tx.enlist(hotels), await tx.enlist(flights)]
      first.onPrepare = () => ({ kind: 'abort', cause: conflict })
      second.onPrepare = () => ({ kind: 'abort', cause: new BranchEscapedError(second.gid) })
    },
    { cause: { participant: 'hotels' } },
  ))

test('P10: an escape at the rollback of a prepared branch replaces the decided abort', () =>
  expectEscape(
    async (tx) => {
      escapeAtRollback(await tx.enlist(flights))
      await tx.enlist(hotels)
    },
    { cause: { reason: 'presumed' } },
  ))

test('P10: an escape that a one-phase commit finds is reported', () =>
  expectEscape(async (tx) => {
    const branch = await tx.enlist(flights)
    const cause = new BranchEscapedError(branch.gid)
    branch.onCommitOnePhase = () => Promise.reject(new BranchOutcomeUnknownError(branch.gid, { cause }))
  }, {}))

/** Runs a transaction whose MySQL branch takes 12 s to roll back, and then reports an escape. */
async function withSlowRollback(options: TransactionOptions, end: (tx: Transaction) => unknown) {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] })
  const mysql = Object.defineProperty(new MemoryResource('flights'), 'kind', { value: 'mysql' })
  const ended = concordat.transaction(options, async (tx) => {
    const branch = await tx.enlist(mysql)
    branch.abort = async () => {
      await sleep(systemClock, 12_000)
      escapeNow(branch)
      return { kind: 'done' }
    }
    await end(tx)
  })
  const error = ended.catch((thrown: unknown) => thrown)
  // The commit begins in a later turn of the event loop.
  for (let turn = 0; turn < 2; turn++) await new Promise(setImmediate)
  await vi.advanceTimersByTimeAsync(60_000).finally(() => vi.useRealTimers())
  return { error: await error, attempts: mysql.branches.length }
}

test.each([
  ['an open', () => Promise.reject(conflict)],
  ['a prepared', (tx: Transaction) => tx.enlist(hotels)],
])('P10: an escape at the end of the slow rollback of %s MySQL branch is reported', async (_, end) => {
  const hook = vi.fn()
  for (const attempts of [1, 3]) {
    const result = await withSlowRollback({ attempts }, (tx) => {
      tx.afterRollback(hook)
      return end(tx)
    })
    expect(result).toMatchObject({ error: { code: 'BRANCH_ESCAPED' }, attempts: 1 })
  }
  expect(hook).not.toHaveBeenCalled()
})

test.each([
  ['the deadline', 8_000, 20_000],
  ["the caller's signal", 20_000, 8_000],
])('P10: %s ends the wait for a slow rollback, without a retry', async (_, timeoutMs, signalMs) => {
  const caller = new AbortController()
  const result = await withSlowRollback({ attempts: 3, timeoutMs, signal: caller.signal }, () => {
    setTimeout(() => caller.abort(), signalMs)
    throw conflict
  })
  expect(result).toEqual({ error: conflict, attempts: 1 })
  expect(logger.error).toHaveBeenCalledOnce()
})

test('an escape that only a repeated rollback finds is logged, and changes the outcome', async () => {
  let txid = ''
  const ended = concordat.transaction(async (tx) => {
    txid = tx.txid
    await tx.enlist(hotels)
    const branch = await tx.enlist(flights)
    branch.abort = async () => ({ kind: 'busy' })
  })
  await expect(ended).rejects.toThrow()
  escapeAtRollback(flights.branches.at(-1)!)
  await expect.poll(() => logger.error).toHaveBeenCalledOnce()
  expect(await concordat.outcome(txid)).toBe('unknown')
})

/** Starts a service whose handler fails after `leave`. @returns its URL */
async function serve(leave: (branch: MemoryBranch) => void): Promise<string> {
  const fleet = await FakeFleet.start(1)
  const addresses = fleet.addresses.map(({ host, port }) => `${host}:${port}`)
  coordinators.clusterId = async () => fleet.clusterId
  const joins = await joining({
    coordinators: addresses,
    cluster: fleet.clusterId,
    secret: SECRET,
    resources: [flights],
    logger,
    closeTimeoutMs: 1,
  })
  const server = createServer(
    joins.node(async (request, response) => {
      leave(await joins.transaction(request)!.enlist(flights))
      response.writeHead(500, { connection: 'close' }).end()
    }),
  )
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  onTestFinished(async () => {
    server.close()
    await joins.close()
    await fleet.close()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test.each([false, true])('P10: a joined service reports an escape to its caller (optional: %s)', async (optional) => {
  const url = await serve(escapeNow)
  await expectEscape((tx) => tx.fetch(url, {}, { optional }), {})
  expect(logger.error).toHaveBeenCalledOnce()
})

test('a joined service logs an escape that its rollback finds', async () => {
  const url = await serve(escapeAtRollback)
  await expect(concordat.transaction((tx) => tx.fetch(url))).rejects.toThrow()
  await expect.poll(() => logger.error).toHaveBeenCalledOnce()
})
