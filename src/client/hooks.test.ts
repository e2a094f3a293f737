import { inspect } from 'node:util'
import { beforeEach, expect, test, vi } from 'vitest'
import { type MemoryBranch, MemoryResource } from '../../lab/support/client/memory-resource.ts'
import { refuse, ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
import { silentLogger } from '../base/index.ts'
import { ambientTransaction, BranchEscapedError } from '../databases/sql/index.ts'
import { afterCommit, afterRollback, Concordat, currentTransaction, type Transaction } from './index.ts'

const [flights, hotels] = [new MemoryResource('flights'), new MemoryResource('hotels')]
const logger = { ...silentLogger, warn: vi.fn() }
let coordinators: ScriptedCoordinators
let concordat: Concordat
let events: string[]

beforeEach(() => {
  events = []
  logger.warn.mockClear()
  coordinators = new ScriptedCoordinators()
  concordat = Concordat.over(coordinators, { logger, closeTimeoutMs: 500 })
  return () => concordat.close()
})

function register(): void {
  afterCommit(() => events.push('committed'))
  afterRollback(() => events.push('rolled back'))
  ambientTransaction()!.hooks!.restoreOnFailure(() => events.push('restored'))
}

test('hooks run in order outside the transaction, and an error in one changes nothing', async () => {
  const result = await concordat.transaction((tx) => {
    tx.afterCommit(() => Promise.reject(new Error('no mail server')))
    tx.afterCommit(() => concordat.transaction(() => events.push('another transaction')))
    tx.afterCommit(() => events.push(String(currentTransaction())))
    return 7
  })
  expect([result, events]).toEqual([7, ['another transaction', 'undefined']])
  expect(logger.warn).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringContaining('no mail server'))
})

test('a hook whose work is lazy is logged as failed', async () => {
  await concordat.transaction(() => afterCommit(async function* () {}))
  expect(logger.warn).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringContaining('returns a generator'))
})

test('a failed attempt restores its objects and runs its own hooks before the next one', async () => {
  await concordat.transaction({ attempts: 2 }, () => {
    register()
    if (events.push('attempt') === 1) throw Object.assign(new Error('a conflict'), { retryable: true })
  })
  expect(events).toEqual(['attempt', 'restored', 'rolled back', 'attempt', 'committed'])
})

test('P8: no hook runs after an unknown outcome', async () => {
  coordinators.onCommit = () => refuse('OUTCOME_PENDING')
  coordinators.onInquire = () => refuse('NOT_LEADER')
  const ended = concordat.transaction(async (tx) => {
    await Promise.all([tx.enlist(flights), tx.enlist(hotels)])
    register()
  })
  await expect(ended).rejects.toMatchObject({ code: 'TXN_OUTCOME_UNKNOWN' })
  expect(events).toEqual(['restored'])
  expect(logger.warn).toHaveBeenCalledWith(expect.anything(), expect.stringContaining('did not run'))
})

test('P10: no hook runs after an escape', async () => {
  const ended = concordat.transaction(async (tx) => {
    const branch: MemoryBranch = await tx.enlist(flights)
    register()
    branch.poisonedBy = new BranchEscapedError(branch.gid)
  })
  await expect(ended).rejects.toMatchObject({ code: 'BRANCH_ESCAPED' })
  expect(events).toEqual(['restored'])
})

test('a callback that outlives its attempt still gets its clean-up', async () => {
  const [uploaded, first, second] = [
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
  ]
  const ended = concordat.transaction({ timeoutMs: 1 }, async (tx) => {
    await uploaded.promise
    afterRollback(() => first.resolve())
    tx.afterRollback(() => second.resolve(void events.push(String(ambientTransaction()))))
  })
  await expect(ended).rejects.toMatchObject({ reason: 'deadline' })
  uploaded.resolve()
  await Promise.all([first.promise, second.promise])
  expect(events).toEqual(['undefined'])
})

test('a hook does not inherit an ended transaction from the caller of transaction()', async () => {
  const [firstEnded, secondEnded] = [Promise.withResolvers<void>(), Promise.withResolvers<unknown>()]
  await concordat.transaction(() => {
    const second = () => concordat.transaction(() => afterCommit(() => secondEnded.resolve(ambientTransaction())))
    void firstEnded.promise.then(second)
  })
  firstEnded.resolve()
  expect(await secondEnded.promise).toBeUndefined()
})

test('close() waits for running hooks', async () => {
  const [started, sent] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const ended = concordat.transaction(() =>
    afterCommit(async () => {
      started.resolve()
      await sent.promise
      events.push('sent')
    }),
  )
  await started.promise
  const closed = concordat.close().then(() => events.push('closed'))
  setTimeout(() => sent.resolve(), 20)
  await Promise.all([ended, closed])
  expect(events).toEqual(['sent', 'closed'])
})

test('a hook that could never run is refused', async () => {
  expect(() => afterCommit(() => {})).toThrow(expect.objectContaining({ code: 'TXN_REQUIRED' }))
  const ended: Transaction = await concordat.transaction((tx) => tx)
  expect(() => ended.afterRollback(() => {})).toThrow(expect.objectContaining({ code: 'TXN_ENDED' }))
  await expect(concordat.transaction(() => afterCommit(Promise.resolve() as never))).rejects.toThrow(
    'must be a function',
  )
})

test('the logger receives the error of a hook without its request and credentials', async () => {
  const cause = Object.assign(new Error('no route to postgres://app:hunter2@db/shop'), { sql: "SELECT 'hunter2'" })
  const fields = { code: 'E_MAIL', token: 'hunter2', response: { status: 401, data: 'hunter2' } }
  const error = Object.assign(new Error('rejected Bearer hunter2hunter2', { cause }), fields)
  await concordat.transaction(() => afterCommit(() => Promise.reject(error)))
  expect(logger.warn.mock.calls).toMatchObject([
    [{ err: { code: 'E_MAIL', cause: { message: 'no route to postgres://app:***@db/shop' } } }, expect.any(String)],
  ])
  expect(inspect(logger.warn.mock.calls, { depth: 9 })).not.toContain('hunter2')
})
