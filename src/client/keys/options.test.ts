import { expect, test } from 'vitest'
import { Concordat } from '../concordat.ts'

const work = (): never => expect.unreachable('the callback must not run')

test.for([
  [{ key: '' }, 'option key must be one string of 1 to 1024 characters, or undefined for no key, but it is ""'],
  [{ key: ['a'] }, 'but it is an array'],
  [{ key: 7 }, 'but it is 7'],
  [{ key: 'a'.repeat(1_025) }, 'but it is 1025 characters long'],
  [{ fingerprint: { a: 1 } }, 'option fingerprint must be a string'],
  [{ keyHome: 'flights' }, 'option keyHome must be a database'],
  [{ key: 'a' }, 'option scope must be a string that says who calls and for what'],
  [{ key: 'a', scope: '' }, 'option scope must be'],
  [{ key: 'a', scope: 'test' }, 'Name one in the option keys: { home: database }'],
] as const)('a call with bad key options %# is refused before its callback', async ([options, message]) => {
  await using concordat = new Concordat({ coordinators: '127.0.0.1:1' })
  await expect(concordat.transaction(options as object, work)).rejects.toThrow(message)
})

test.for([
  [{ home: 'flights' }, 'option keys.home must be a database'],
  [{ keepMs: 999 }, 'option keys.keepMs must be a whole number of milliseconds from 1000'],
  [{ table: 'a; b' }, 'option keys.table must be'],
  [{ ttl: 1 }, 'option keys.ttl must be left out'],
] as const)('the option keys: %j is refused', ([keys, message]) => {
  expect(() => new Concordat({ coordinators: '127.0.0.1:1', keys: keys as object })).toThrow(message)
})
