import { expect, test } from 'vitest'
import { databaseLocationOf } from './database-url.ts'

test('a place has neither user nor password nor options, and its port is always named', () => {
  expect(databaseLocationOf('postgres://me:hush@db.internal/trips?sslmode=require')).toBe('db.internal:5432/trips')
  expect(databaseLocationOf('postgresql://db:6000/trips')).toBe('db:6000/trips')
  expect(databaseLocationOf('mysql://me:hush@db/app')).toBe('db:3306/app')
  expect(databaseLocationOf('mariadb://[::1]:3307/app')).toBe('[::1]:3307/app')
})
