import { runInNewContext } from 'node:vm'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { decodeResult, digestOf, encodeResult } from './stored-values.ts'

const copyOf = (value: unknown): unknown => decodeResult(encodeResult(value))
const anyString = fc
  .array(fc.constantFrom('a', 'A', ' ', '\0', '\ud83d', '\ude00', '\ufffd', '\xff'), { maxLength: 3 })
  .map((units) => units.join(''))

const { result } = fc.letrec((tie) => ({
  result: fc.oneof(
    { depthSize: 'small' },
    fc.constantFrom(undefined, null, true, -0, 'array', 'date'),
    anyString,
    fc.double(),
    fc.bigInt(),
    fc.date({ noInvalidDate: false }),
    fc.uint8Array(),
    fc.uint8Array().map((bytes) => Buffer.from(bytes)),
    fc.array(tie('result'), { maxLength: 4 }),
    fc
      .array(fc.tuple(fc.oneof(anyString, fc.constantFrom('__proto__', 'toJSON')), tie('result')), { maxLength: 4 })
      .map(Object.fromEntries),
  ),
}))

test('a result is equal to its stored copy, which is base64', async () => {
  await fc.assert(
    fc.property(result, (value) => {
      expect(encodeResult(value)).toMatch(/^[\w+/=]+$/)
      expect(copyOf(value)).toStrictEqual(value)
    }),
  )
})

test('different keys have different digests', async () => {
  await fc.assert(fc.property(anyString, anyString, (a, b) => (digestOf(a) === digestOf(b)) === (a === b)))
})

test('the stored forms stay the same in every release', () => {
  expect(digestOf('a')).toBe('ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb')
  const stored =
    '{"a":["array",1,["undefined"],["number","NaN"],["bigint","2"],["date","3"],["buffer","BA=="],["bytes","BQ=="]]}'
  const a = [1, undefined, Number.NaN, 2n, new Date(3), Buffer.of(4), Uint8Array.of(5)]
  expect(encodeResult({ a })).toBe(Buffer.from(stored).toString('base64'))
})

test('plain data of another realm, or without a prototype, is accepted', () => {
  expect(copyOf(runInNewContext('({ at: [new Date(1)] })'))).toStrictEqual({ at: [new Date(1)] })
  expect(copyOf(Object.assign(Object.create(null), { a: 1 }))).toStrictEqual({ a: 1 })
})

class Order {}
class Rows extends Array {}
const cycle: unknown[] = []
cycle.push(cycle)
const doubled = (levels: number): unknown => (levels === 0 ? 1 : Array(2).fill(doubled(levels - 1)))

test.for([
  ['result.orders[1] is an instance of Order', { orders: [1, new Order()] }],
  ['result is an instance of Rows', new Rows()],
  ['result is an instance of Map', new Map()],
  ['result is an instance of Error', new Error('a')],
  ['result.paid is an instance of Promise', { paid: Promise.resolve() }],
  ['result is an instance of Float64Array', new Float64Array(1)],
  ['result is an object with a prototype', Object.create({ a: 1 })],
  ['result.toJSON is a function', { toJSON: () => 1 }],
  ['result[0] is a symbol', [Symbol('a')]],
  ['it has a cycle', cycle],
  ['more than 262144 bytes', '€'.repeat(100_000)],
  ['more than 262144 bytes', doubled(60)],
  ['more than 262144 bytes', Array(2 ** 31)],
] as const)('a result is refused because %s', ([what, value]) => {
  expect(() => encodeResult(value)).toThrow(what)
})
