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
