import { EventEmitter } from 'node:events'
import mysql2 from 'mysql2'
import { expect, onTestFinished, test, vi } from 'vitest'
import { parseInCallerContext } from '../../src/databases/mysql/internals.ts'
import { parseInCallerContext as parseRows } from '../../src/databases/postgres/pg/internals.ts'

const ignore = (): void => {}

test.each<[string, (member: object) => unknown, () => object, object]>([
  ['pg.*type parser', parseRows, () => ({ connection: new EventEmitter().on('dataRow', ignore) }), {}],
  [
    'mysql2.*type parser',
    parseInCallerContext,
    () => Reflect.get(mysql2, 'createQuery')('DO 0', [], ignore, {}),
    new EventEmitter(),
  ],
])('a protection warns if and only if its private member is missing: %s', (warning, protect, known, unknown) => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(ignore)
  onTestFinished(() => warned.mockRestore())
  protect(known())
  expect(warned).not.toHaveBeenCalled()
  protect(unknown)
  expect(warned).toHaveBeenCalledWith(expect.stringMatching(warning), 'ConcordatWarning')
})
