import { PassThrough } from 'node:stream'
import { BehaviorSubject, connectable, map, of, Subject } from 'rxjs'
import { expect, test } from 'vitest'
import { awaitEager, checkEager } from './lazy-work.ts'

const method = (): void => {}

test.each<[string, unknown]>([
  ['a Redis client', { subscribe: method, pipeline: method }],
  ['a store', new BehaviorSubject(1)],
  ['a stream that can subscribe', Object.assign(new PassThrough(), { subscribe: method })],
  ['a cursor', { next: method }],
  ["a map's iterator", new Map().values()],
  ['a proxy that has every method', new Proxy({}, { get: (_, key) => (key === 'then' ? undefined : method) })],
  ['null', null],
])('%s is not lazy work', async (name, value) => {
  expect((await awaitEager(name, value)) === value).toBe(true)
})

test('an Observable that is also a thenable is awaited', async () => {
  // biome-ignore lint/suspicious/noThenProperty: it is meant to be a thenable
  const thenable = Object.assign(of(1), { then: (resolve: (value: number) => void) => resolve(7) })
  expect(await awaitEager<unknown>('work', thenable)).toBe(7)
})

const UNSAFE = { code: 'UNSAFE_CALL' }

test.each<[string, unknown]>([
  ['a cold Observable', of(1)],
  ['a connectable Observable with an operator', connectable(of(1)).pipe(map(String))],
  ['a Subject with an operator', new BehaviorSubject(1).pipe(map(String))],
  ['a view of a Subject with an operator', (new Subject().pipe(map(String)) as Subject<string>).asObservable()],
])('%s works only for a subscriber, so it is refused', async (name, value) => {
  expect(() => checkEager(name, value)).toThrow(`${name} returns an Observable`)
  await expect(awaitEager(name, Promise.resolve(value))).rejects.toMatchObject(UNSAFE)
})

test.each<[string, unknown]>([
  ['a connectable Observable', connectable(of(1))],
  ['a view of a Subject', new Subject().asObservable()],
])('%s is passed on, but does not count as finished work', async (name, value) => {
  expect(checkEager(name, value)).toBe(value)
  await expect(awaitEager(name, value)).rejects.toMatchObject(UNSAFE)
})
