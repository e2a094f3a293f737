import { expect, test } from 'vitest'
import { BranchAbortedError, ResourceUnavailableError } from './errors.ts'
import { isRetryable, sayRetryable } from './retryable.ts'

const says = (properties: object, message = 'refused'): Error => Object.assign(new Error(message), properties)
const postgres = (code: string): Error => says({ code, severity: 'ERROR' })
const mysql = (errno: number): Error => says({ errno, code: 'ER_ANY', sqlState: 'HY000' })

test('an error of a transaction that met another one, or lost the server, says to try again', () => {
  const states = '40001 40P01 55P03 57014 57P01 57P02 57P03 57P05 25006 25P03 08000 08003 08006 08P01 53300'
  for (const state of states.split(' ')) expect(isRetryable(postgres(state)), state).toBe(true)
  const numbers = [1205, 1213, 1614, 1040, 1053, 1290, 1792, 1836, 1927, 2006, 2013, 4031]
  for (const errno of numbers) expect(isRetryable(mysql(errno)), String(errno)).toBe(true)
  for (const code of ['ECONNRESET', 'EPIPE', 'CONNECTION_CLOSED', 'PROTOCOL_CONNECTION_LOST']) {
    expect(isRetryable(says({ code })), code).toBe(true)
  }
  const texts = [
    'Connection terminated unexpectedly',
    'Connection terminated due to connection timeout',
    'Client has encountered a connection error and is not queryable',
    'Client was closed and is not queryable',
    'timeout exceeded when trying to connect',
    "Can't add new command when connection is in closed state",
  ]
  for (const text of texts) expect(isRetryable(new Error(text)), text).toBe(true)
})

test('an error that a retry would hit again is not retryable', () => {
  for (const state of ['23505', '23503', '22P02', '42P01', '42501', '0A000', '57P04', 'XX000', '25P02']) {
    expect(isRetryable(postgres(state)), state).toBe(false)
  }
  for (const errno of [1062, 1064, 1146, 1451, 1399, -1]) expect(isRetryable(mysql(errno)), String(errno)).toBe(false)
  for (const thrown of [undefined, null, 'ECONNRESET', 7, new TypeError('no connection'), {}]) {
    expect(isRetryable(thrown)).toBe(false)
  }
})

test('the error that caused another one counts, and a cycle of causes ends', () => {
  const cause = postgres('40001')
  expect(isRetryable(new Error('Failed query', { cause }))).toBe(true)
  expect(isRetryable(new ResourceUnavailableError('flights', 'it is down'))).toBe(true)
  const cycle = new Error('cycle')
  cycle.cause = cycle
  expect(isRetryable(cycle)).toBe(false)
})

test('a driver’s error gets the property and stays what it is', () => {
  const [serialization, unique] = [postgres('40001'), postgres('23505')]
  for (const error of [serialization, unique]) sayRetryable(error)
  expect([serialization, unique]).toMatchObject([{ retryable: true }, { code: '23505', retryable: false }])
  // "current transaction is aborted" says nothing by itself: the first error does.
  const follower = postgres('25P02')
  sayRetryable(follower, serialization)
  expect(follower).toMatchObject({ retryable: true })
})

test('errors that say it already, and frozen ones, are left alone', () => {
  const [told, frozen] = [says({ retryable: false, code: '40001' }), Object.freeze(postgres('40001'))]
  const ours = new BranchAbortedError('gid' as never, { cause: postgres('40001') })
  for (const error of [told, frozen, ours]) sayRetryable(error)
  expect([told, ours]).toMatchObject([{ retryable: false }, { retryable: false }])
  expect(frozen).not.toHaveProperty('retryable')
})
