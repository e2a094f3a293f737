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
