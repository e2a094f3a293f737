import { expect, test } from 'vitest'
import { toWaiting } from './message.ts'

test('headers that the caller changes after send() do not change the message', () => {
  const headers = { attempt: '1' }
  const message = toWaiting('id', { topic: 'orders', value: 1, headers })
  headers.attempt = '2'
  expect(message.headers).toEqual({ attempt: '1' })
})

test.each([new Map([['tenant', 'a']]), new Headers({ tenant: 'a' })])('headers in %o are not lost', (headers) => {
  expect(toWaiting('id', { topic: 'orders', value: 1, headers: headers as never }).headers).toEqual({ tenant: 'a' })
})

test.each([null, 'tenant'])('%o as headers is refused', (headers) => {
  expect(() => toWaiting('id', { topic: 'orders', value: 1, headers: headers as never })).toThrow(
    'the headers of a message are an object of strings',
  )
})

class Money {
  readonly #cents = 1_900
  get cents(): number {
    return this.#cents
  }
}

test.for<[unknown, string]>([
  [new Set([7]), 'an instance of Set'],
  [new Map([[7, 1]]), 'an instance of Map'],
  [Object.assign(new TypeError('declined'), { code: 402 }), 'an instance of TypeError'],
  [Promise.resolve(7), 'an instance of Promise'],
  [Uint8Array.of(7), 'an instance of Uint8Array'],
  [/7A/, 'an instance of RegExp'],
  [new Money(), 'an instance of Money'],
  [new Date(Number.NaN), 'an invalid Date'],
  [Number.NaN, 'NaN'],
  [7n, 'a bigint'],
  [() => 7, 'a function'],
  [Symbol('7A'), 'a symbol'],
])('a value that JSON would lose is refused by its name: %#', ([price, what]) => {
  const send = () => toWaiting('id', { topic: 'orders', value: { seats: [{ price }] } })
  expect(send).toThrow(`value.seats[0].price is ${what}`)
})

test('instances with public fields, values with toJSON() and missing values are sent', () => {
  class Ping {}
  class Order {
    readonly id = 7
    readonly format = { price: String }
  }
  const value = { order: new Order(), ping: new Ping(), at: new Date(0), url: new URL('a:b'), note: undefined }
  expect(toWaiting('id', { topic: 'orders', value }).body).toBe(
    '{"order":{"id":7,"format":{}},"ping":{},"at":"1970-01-01T00:00:00.000Z","url":"a:b"}',
  )
})
