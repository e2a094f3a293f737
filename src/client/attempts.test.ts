import { afterEach, beforeEach, expect, test } from 'vitest'
import { MemoryResource } from '../../lab/support/client/memory-resource.ts'
import { refuse, ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
import { Concordat, OutcomeUnknownError } from './index.ts'

let port: ScriptedCoordinators
let concordat: Concordat
let runs: number
let database: MemoryResource
const deadlock = Object.assign(new Error('deadlock detected'), { code: '40P01' })

beforeEach(() => {
  port = new ScriptedCoordinators()
  concordat = Concordat.over(port, { closeTimeoutMs: 100 }, { random: () => 0.9 })
  database = new MemoryResource('flights')
  runs = 0
})
afterEach(() => concordat.close())

/** Fails in the first runs with these errors, one after the other. */
const failing =
  (...errors: readonly unknown[]) =>
  () => {
    const error = errors[runs++]
    if (error !== undefined) throw error
    return `run ${runs}`
  }

test('with attempts the callback runs again after failures that may pass, each time in a new transaction', async () => {
  const txids = new Set<string>()
  const booked = await concordat.transaction({ attempts: 5 }, (tx) => {
    txids.add(tx.txid)
    return failing(deadlock, new Error('no booking', { cause: deadlock }))()
  })
  expect(booked).toBe('run 3')
  expect(txids.size).toBe(3)
})

test('a vote to abort because of a serialization failure counts as one, too', async () => {
  database.prepareBranch = (branch) => {
    if (runs++ === 0) branch.poisonedBy = Object.assign(new Error('could not serialize'), { code: '40001' })
  }
  await concordat.transaction({ attempts: 2 }, (tx) => tx.enlist(database))
  expect(runs).toBe(2)
})

test('it runs no more often than asked for, and once when nothing is asked for', async () => {
  const errors = [deadlock, deadlock, deadlock, deadlock]
  await expect(concordat.transaction({ attempts: 3 }, failing(...errors))).rejects.toBe(deadlock)
  expect(runs).toBe(3)
  await expect(concordat.transaction(failing(...errors))).rejects.toBe(deadlock)
  expect(runs).toBe(4)
})

test('what would fail again is thrown at once', async () => {
  const taken = new Error('the seat is taken')
  await expect(concordat.transaction({ attempts: 5 }, failing(taken))).rejects.toBe(taken)
  await expect(concordat.transaction({ attempts: 5 }, (tx) => tx.abort(deadlock))).rejects.toMatchObject({
    reason: 'requested',
  })
  expect(runs).toBe(1)
})

test('P8: an unknown outcome is never run again, whatever caused it', async () => {
  port.onCommit = () => refuse('OUTCOME_PENDING')
  port.onInquire = () => refuse('NOT_LEADER')
  const other = new MemoryResource('hotels')
  const unknown = concordat.transaction({ attempts: 5 }, async (tx) => {
    runs++
    await Promise.all([tx.enlist(database), tx.enlist(other)])
  })
  await expect(unknown).rejects.toBeInstanceOf(OutcomeUnknownError)
  expect(runs).toBe(1)
})

test('all attempts share one time, and a signal ends them', async () => {
  const always = (): never => {
    runs++
    throw deadlock
  }
  await expect(concordat.transaction({ attempts: 100, timeoutMs: 120 }, always)).rejects.toBe(deadlock)
  expect(runs).toBeLessThan(5)
  const stop = new AbortController()
  const stopped = concordat.transaction({ attempts: 100, signal: stop.signal }, () => {
    stop.abort()
    throw deadlock
  })
  await expect(stopped).rejects.toBe(deadlock)
})

test('wrong numbers of attempts and unknown isolation levels are named', async () => {
  await expect(concordat.transaction({ attempts: 0 }, () => 1)).rejects.toMatchObject({ key: 'attempts' })
  const level = 'SERIALIZABLE' as 'serializable'
  await expect(concordat.transaction({ isolation: level }, () => 1)).rejects.toMatchObject({ key: 'isolation' })
  await expect(concordat.transaction({ isolation: { flights: level } }, () => 1)).rejects.toMatchObject({
    key: 'isolation.flights',
  })
})
