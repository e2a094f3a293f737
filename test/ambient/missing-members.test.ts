import { EventEmitter } from 'node:events'
import mysql2 from 'mysql2'
import { expect, onTestFinished, test, vi } from 'vitest'
import { parseInCallerContext, watchCommands } from '../../src/databases/mysql/internals.ts'
import { parseInCallerContext as parseRows } from '../../src/databases/postgres/pg/internals.ts'

const ignore = (): void => {}

test('a protection of pg warns if and only if its private member is missing', () => {
  const warned = vi.spyOn(process, 'emitWarning').mockImplementation(ignore)
  onTestFinished(() => warned.mockRestore())
  parseRows({ connection: new EventEmitter().on('dataRow', ignore) })
  expect(warned).not.toHaveBeenCalled()
  parseRows({})
  expect(warned).toHaveBeenCalledWith(expect.stringMatching('pg.*type parser'), 'ConcordatWarning')
})

test('P10: a version of mysql2 that lacks a private member is refused', () => {
  parseInCallerContext(Reflect.get(mysql2, 'createQuery')('DO 0', [], ignore, {}))
  expect(() => parseInCallerContext(new EventEmitter())).toThrow('use a tested version')
  expect(() => watchCommands(new EventEmitter(), ignore)).toThrow('use a tested version')
})
