import { inspect, isDeepStrictEqual } from 'node:util'
import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { CodecError } from '../../../base/index.ts'
import { decodeLogValue } from '../value-codec.ts'
import { decodeState, encodeState, stateDigest } from './index.ts'

const copyOf = <T>(state: T): T => decodeState(encodeState(state)) as T
/** Unlike equality, this shows the order of keys. */
const shown = (state: unknown): string => inspect(state, { depth: null, maxArrayLength: null })

const anyState = fc
  .anything({
    withBigInt: true,
    withDate: true,
    withMap: true,
    withSet: true,
    withNullPrototype: true,
    withSparseArray: true,
  })
  .map((value) => ({ value }))

test('any state of plain data is restored exactly, and keeps its digest', async () => {
  await fc.assert(
    fc.property(anyState, (state) => {
      expect(shown(copyOf(state))).toBe(shown(state))
      expect(stateDigest(copyOf(state))).toBe(stateDigest(state))
    }),
  )
})

test.each<[string, unknown]>([
  ['numbers that JSON lacks', [Number.NaN, Number.POSITIVE_INFINITY, Number.NEGATIVE_INFINITY, -0, 10n]],
  ['an undefined property, in its place', { a: undefined, b: 1 }],
  ['an array with a hole', Object.assign([], { 0: 1, 2: 3 })],
  ['an array with a hole and a named property', Object.assign([], { 1: 1, cursor: 0 })],
  ['an array with a named property', Object.assign([1], { cursor: 0 })],
  ['an array that is mostly holes', Object.assign([], { 4000000000: 1 })],
  ['an object without a prototype', { names: Object.assign(Object.create(null), { constructor: 1 }) }],
  ['the key __proto__', [JSON.parse('{"__proto__":{"a":1}}'), undefined]],
  ['strings that look like cells', [[0], ['undefined'], '\ud800', undefined]],
])('%s is restored exactly', (_, state) => {
  expect(isDeepStrictEqual(copyOf(state), state)).toBe(true)
  expect(shown(copyOf(state))).toBe(shown(state))
})

test('an object in several places remains one object, also in a cycle or as a key', () => {
  const job = { id: 1 }
  const shared = copyOf({ byId: { 1: job }, queue: [job] })
  expect(shared.queue[0]).toBe(shared.byId[1])
  const ring = { owners: new Map<object, object>() }
  ring.owners.set(ring, ring)
  const copy = copyOf(ring)
  expect(copy.owners.get(copy)).toBe(copy)
})

test('a prototype that a key named __proto__ has set is restored', () => {
  const locks: Record<string, unknown> = {}
  Reflect.set(locks, '__proto__', { owner: 'ann' })
  expect([copyOf(locks).owner, Object.keys(copyOf(locks))]).toEqual(['ann', []])
})

test('frozen, sealed and non-extensible objects remain so', () => {
  const copies = copyOf([Object.freeze([1]), Object.seal({ a: 1 }), Object.preventExtensions({ a: 1 })])
  expect(copies.map((each) => [Object.isFrozen(each), Object.isSealed(each), Object.isExtensible(each)])).toEqual([
    [true, true, false],
    [false, true, false],
    [false, false, false],
  ])
})

test('the depth of a state does not matter, nor the number of paths through it', () => {
  type Link = { next?: Link; other?: Link }
  let [list, ladder]: [Link, Link] = [{}, {}]
  for (let at = 0; at < 20_000; at++) list = { next: list }
  for (let at = 0; at < 200; at++) ladder = { next: ladder, other: ladder }
  for (const state of [list, ladder]) expect(stateDigest(copyOf(state))).toBe(stateDigest(state))
})

test('a state that JSON stores exactly is stored as earlier releases read it, also from another realm', () => {
  for (const state of [{ a: [1, { b: null }] }, runInNewContext('({ a: [1, { b: null }] })')])
    expect(decodeLogValue(encodeState(state))).toEqual({ a: [1, { b: null }] })
})

class Account {}
class Queue extends Array {}

test.each<[unknown, string]>([
  [undefined, 'snapshot() returned undefined'],
  [{ all: [new Account()] }, 'snapshot().all[0] is an Account'],
  [{ 'a\nb': new Queue() }, 'snapshot()["a\\nb"] is a Queue'],
  [new Map([[1, () => 1]]), 'snapshot().entries is a function'],
  [{ a: Symbol('a') }, 'snapshot().a is a symbol'],
  [{ a: { [Symbol('b')]: 1 } }, 'snapshot().a has the key Symbol(b)'],
  [{ a: Buffer.alloc(1) }, 'snapshot().a is a Buffer'],
  [Object.defineProperty({}, 'total', { get: () => 1, enumerable: true }), 'snapshot().total is a getter'],
  [Object.defineProperty({}, 'hidden', { value: 1 }), 'snapshot().hidden is not enumerable'],
  [Object.defineProperty({ id: 1 }, 'id', { writable: false }), 'snapshot().id is read-only'],
])('a state that cannot be rebuilt is refused, with the place: %o', (state, message) => {
  expect(() => encodeState(state)).toThrow(message)
})

test('a damaged graph is refused', () => {
  expect(() => decodeState(encodeState([Number.NaN]).subarray(0, -1))).toThrow(CodecError)
})

test('states that behave differently have different digests', () => {
  const [inner, outer] = [{ a: { b: {} } }, { a: { b: {} } }]
  inner.a.b = inner.a
  outer.a.b = outer
  const long = (last: number) => [{ text: 'x'.repeat(1_000), last }]
  const states = [0, -0, '0', 0n, null, Number.NaN, {}, Object.create(null), [], [undefined], new Array(1), new Set()]
  states.push({ a: 1, b: 2 }, { b: 2, a: 1 }, { a: undefined }, inner, outer, long(1), long(2), Buffer.from('0'))
  expect(new Set(states.map(stateDigest)).size).toBe(states.length)
})

test('a copy in place of a shared constant does not change the digest', () => {
  const role = Object.freeze({ name: 'guest' })
  expect(stateDigest([role, { ...role }])).toBe(stateDigest([role, role]))
})

test('the digest is the same in every release', () => {
  expect(stateDigest({ a: [1, undefined, new Map([['b', 'x'.repeat(600)]])] })).toMatchInlineSnapshot(
    `"2d6559a7e1115f126123a75dc08ff451ce930d0ec69ab22e8ecc17061e937dbf"`,
  )
})
