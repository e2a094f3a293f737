import { expect, test } from 'vitest'
import { GlobalTransaction } from './global-transaction.ts'

test('a decorated method keeps its name', () => {
  class Trips {
    book(): void {}
  }
  const descriptor = { value: Trips.prototype.book }
  GlobalTransaction()(Trips.prototype, 'book', descriptor)
  expect(descriptor.value).not.toBe(Trips.prototype.book)
  expect(descriptor.value.name).toBe('book')
})

test('a fixed key or fingerprint is refused, because every call would have it', () => {
  for (const name of ['key', 'fingerprint'])
    expect(() => GlobalTransaction({ [name]: 'order' })).toThrow(
      `option ${name} must be a function of the method's arguments`,
    )
})
