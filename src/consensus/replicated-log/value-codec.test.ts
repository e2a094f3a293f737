import { expect, test } from 'vitest'
import { CodecError } from '../../base/index.ts'
import { decodeLogValue, encodeLogValue } from './value-codec.ts'

test.each([
  null,
  true,
  0,
  -1.5,
  'ü',
  [],
  [1, [null]],
  { a: { b: ['c'] } },
  Object.assign(Object.create(null), { a: 1 }),
])('a JSON value comes back as it was: %j', (value) => {
  expect(decodeLogValue(encodeLogValue(value, 'it'))).toEqual({ ...{ value } }.value)
})

test('bytes come back as bytes of their own', () => {
  const encoded = encodeLogValue(new Uint8Array([1, 2, 255]), 'it')
  const decoded = decodeLogValue(encoded) as Buffer
  expect(decoded).toEqual(Buffer.from([1, 2, 255]))
  decoded[0] = 9
  expect(decodeLogValue(encoded)).toEqual(Buffer.from([1, 2, 255]))
})

test.each([
  [undefined, 'the command is undefined'],
  [new Map([['a', 1]]), 'the command is a Map, and the log stores JSON values or a Uint8Array: use [...map]'],
  [
    { at: new Date(0) },
    'the command.at is a Date, and the log stores JSON values or a Uint8Array: use date.toISOString()',
  ],
  [{ a: [1, Number.NaN] }, 'the command.a[1] is NaN'],
  [10n, 'the command is a bigint'],
  [{ f: () => 1 }, 'the command.f is a function'],
  [{ a: Buffer.alloc(1) }, 'the command.a is a Buffer'],
  [[undefined], 'the command[0] is undefined'],
  [{ a: new Array(2) }, 'the command.a has a hole'],
  [Object.assign([1], { count: 1 }), 'the command has the property count besides its elements'],
  [{ [Symbol('a')]: 1 }, 'the command has a symbol as a key'],
  [Object.defineProperty({}, 'toJSON', { value: () => 1 }), 'the command has a method toJSON'],
  [Object.create(Object.assign(Object.create(null), { inherited: 1 })), 'the command is an object'],
])('a value that JSON would change is refused: %o', (value, message) => {
  expect(() => encodeLogValue(value, 'the command')).toThrow(message)
})

test('a value that contains itself is refused', () => {
  const self: { self?: unknown } = {}
  self.self = self
  expect(() => encodeLogValue(self, 'it')).toThrow('it.self contains itself')
})

test('a value that is too deep for JSON is refused', () => {
  expect(() => encodeLogValue(JSON.parse('['.repeat(100_000) + ']'.repeat(100_000)), 'it')).toThrow('levels deep')
})

test('a property without a value is left out, as in JSON', () => {
  expect(decodeLogValue(encodeLogValue({ a: undefined, b: 1 }, 'it'))).toEqual({ b: 1 })
})

test.each([Buffer.from([]), Buffer.from([7, 1]), Buffer.from([0, 0x7b])])('foreign bytes are no value: %o', (bytes) => {
  expect(() => decodeLogValue(bytes)).toThrow(CodecError)
})
