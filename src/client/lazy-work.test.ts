import { PassThrough } from 'node:stream'
import { BehaviorSubject, connectable, map, of, Subject } from 'rxjs'
import { beforeEach, expect, test, vi } from 'vitest'
import { awaitEager, checkEager } from './lazy-work.ts'

let warnings: string[]
beforeEach(() => {
  warnings = []
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation((message) => void warnings.push(String(message)))
  return () => warn.mockRestore()
})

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
  expect((await awaitEager(name, value, true)) === value).toBe(true)
})

test('an Observable that is also a thenable is awaited', async () => {
  // biome-ignore lint/suspicious/noThenProperty: it is meant to be a thenable
  const thenable = Object.assign(of(1), { then: (resolve: (value: number) => void) => resolve(7) })
  expect(await awaitEager<unknown>('work', thenable, true)).toBe(7)
})

test.each<[string, unknown]>([
  ['a promise of an Observable', Promise.resolve(of(1))],
  ['a connectable Observable', connectable(of(1)).pipe(map(String))],
  ['a view of a Subject', new Subject().asObservable()],
  ['a Subject with an operator', new BehaviorSubject(1).pipe(map(String))],
])('%s may have done its work, so only strict refuses it', async (name, returned) => {
  await expect(awaitEager(name, returned, true)).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
  await awaitEager(name, returned, false)
  expect(warnings).toEqual([expect.stringContaining(`${name} returns an Observable`)])
})

test('a result that several callbacks pass on causes one warning', () => {
  checkEager('outer', checkEager('inner', of(1), false), false)
  expect(warnings).toEqual([expect.stringContaining('inner')])
})
