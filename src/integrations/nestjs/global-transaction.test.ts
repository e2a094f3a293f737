import { Test } from '@nestjs/testing'
import { defer, of } from 'rxjs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { ScriptedCoordinators } from '../../../lab/support/client/scripted-coordinators.ts'
import { Concordat } from '../../client/index.ts'
import { ConcordatModule } from './concordat-module.ts'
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

class Lazy {
  declare book: () => Promise<unknown>
}
const lazy = { value: () => defer(() => of('booked')) }
GlobalTransaction()(Lazy.prototype, 'book', lazy)
Object.defineProperty(Lazy.prototype, 'book', lazy)

test('P10: a method that returns an Observable is refused under strict, and otherwise causes a warning', async () => {
  const book = async (strict: boolean): Promise<unknown> => {
    const imports = [ConcordatModule.forRoot({ concordat: Concordat.over(new ScriptedCoordinators(), { strict }) })]
    const module = await Test.createTestingModule({ imports, providers: [Lazy] }).compile()
    onTestFinished(() => module.close())
    return module.get(Lazy).book()
  }
  await expect(book(true)).rejects.toMatchObject({ code: 'UNSAFE_CALL' })
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  await book(false)
  expect(warn.mock.calls.join()).toContain('Lazy.book() returns an Observable')
})

test('an object that NestJS did not create says why it cannot begin a transaction', async () => {
  await expect(new Lazy().book()).rejects.toThrow('NestJS has not injected')
})
