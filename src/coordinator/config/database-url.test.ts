import { expect, test } from 'vitest'
import { databasePlaceOf } from './database-url.ts'

test('a place has neither user nor password nor options, and its port is always named', () => {
  expect(databasePlaceOf('postgres://me:hush@db.internal/trips?sslmode=require')).toBe('db.internal:5432/trips')
  expect(databasePlaceOf('postgresql://db:6000/trips')).toBe('db:6000/trips')
  expect(databasePlaceOf('mysql://me:hush@db/app')).toBe('db:3306/app')
  expect(databasePlaceOf('mariadb://[::1]:3307/app')).toBe('[::1]:3307/app')
})
