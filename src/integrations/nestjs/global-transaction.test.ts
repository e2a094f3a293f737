import { Test } from '@nestjs/testing'
import { Transactional } from '@nestjs-cls/transactional'
import { ClsModule } from 'nestjs-cls'
import { defer, of } from 'rxjs'
import { expect, onTestFinished, test } from 'vitest'
import { ScriptedCoordinators } from '../../../lab/support/client/scripted-coordinators.ts'
import { Concordat } from '../../client/index.ts'
import { ClsPluginConcordat } from '../nestjs-cls/index.ts'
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

test('a fixed key, scope or fingerprint is refused, because every call would have it', () => {
  for (const name of ['key', 'scope', 'fingerprint'])
    expect(() => GlobalTransaction({ [name]: 'order' })).toThrow(
      `option ${name} must be a function of the method's arguments`,
    )
})

test('a key is refused if nothing tells two callers apart', () => {
  expect(() => GlobalTransaction({ key: String })).toThrow('option scope must be')
})

test('an unknown propagation is refused, and so is a key for a method that never begins a transaction', () => {
  expect(() => GlobalTransaction({ propagation: 'REQUIRES_NEW' as never })).toThrow('one of "required", "requiresNew"')
  for (const propagation of ['supports', 'notSupported', 'mandatory', 'never'] as const)
    expect(() => GlobalTransaction({ propagation, key: String, scope: String })).toThrow(
      'one that begins a transaction',
    )
})

const observable = () => defer(() => of('booked'))

class Lazy {
  book(): unknown {
    return observable()
  }
  async bookAsync(): Promise<unknown> {
    return observable()
  }
  bookCls(): unknown {
    return observable()
  }
  async bookClsAsync(): Promise<unknown> {
    return observable()
  }
}
const METHODS = ['book', 'bookAsync', 'bookCls', 'bookClsAsync'] as const
for (const name of METHODS) {
  const descriptor = { value: Lazy.prototype[name] }
  const decorate = name.includes('Cls') ? Transactional() : GlobalTransaction()
  decorate(Lazy.prototype, name, descriptor)
  Object.defineProperty(Lazy.prototype, name, descriptor)
}

test.each(METHODS)('P10: %s() returns an Observable, which is refused', async (name) => {
  const imports = [
    ConcordatModule.forRoot({ concordat: Concordat.over(new ScriptedCoordinators()) }),
    ClsModule.forRoot({ plugins: [new ClsPluginConcordat()] }),
  ]
  const module = await Test.createTestingModule({ imports, providers: [Lazy] }).compile()
  onTestFinished(() => module.close())
  const message = expect.stringContaining(`${name.includes('Cls') ? '' : 'Lazy.'}${name}() returns an Observable`)
  await expect(module.get(Lazy)[name]()).rejects.toMatchObject({ code: 'UNSAFE_CALL', message })
})

test('an object that NestJS did not create says why it cannot begin a transaction', async () => {
  await expect(new Lazy().book()).rejects.toThrow('NestJS has not injected')
})
