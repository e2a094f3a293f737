import { EventEmitter } from 'node:events'
import mysql2 from 'mysql2'
import { expect, test } from 'vitest'
import { parseInCallerContext, watchCommands } from '../../src/databases/mysql/internals.ts'
import { parserContextOf } from '../../src/databases/postgres/pg/internals.ts'

const ignore = (): void => {}

test('P10: a version of pg that lacks a private member is refused', () => {
  parserContextOf({ connection: new EventEmitter().on('dataRow', ignore) })
  expect(() => parserContextOf({})).toThrow('use a tested version')
})

test('P10: a version of mysql2 that lacks a private member is refused', () => {
  parseInCallerContext(Reflect.get(mysql2, 'createQuery')('DO 0', [], ignore, {}))
  expect(() => parseInCallerContext(new EventEmitter())).toThrow('use a tested version')
  expect(() => watchCommands(new EventEmitter(), ignore)).toThrow('use a tested version')
})
