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

test('an unknown propagation is refused, and so is a key for a method that never begins a transaction', () => {
  expect(() => GlobalTransaction({ propagation: 'REQUIRES_NEW' as never })).toThrow('one of "required", "requiresNew"')
  for (const propagation of ['supports', 'notSupported', 'mandatory', 'never'] as const)
    expect(() => GlobalTransaction({ propagation, key: String })).toThrow('one that begins a transaction')
})
