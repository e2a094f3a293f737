import pg from 'pg'
import { afterEach, expect, test, vi } from 'vitest'
import { packageVersion } from '../../../lab/support/base/package-version.ts'
import { mayUseInternals, versionOf } from './driver-internals.ts'

afterEach(() => void vi.unstubAllEnvs())

function allowed(setting: string): readonly unknown[] {
  vi.stubEnv('CONCORDAT_DRIVER_INTERNALS', setting)
  const versions = ['8.10.9', '8.11.0', '8.23.4', '8.23.0-beta.1', '8.24.0', '9.11.0', undefined]
  return versions.filter((version) => mayUseInternals(version, [8, 11, 23]))
}

test('an untested or unknown version falls back by itself', () => {
  expect(allowed('')).toEqual(['8.11.0', '8.23.4'])
})

test('the variable overrides the version, and refuses other values', () => {
  expect([allowed('OFF ').length, allowed('on').length]).toEqual([0, 7])
  expect(() => allowed('maybe')).toThrow(/CONCORDAT_DRIVER_INTERNALS/)
})

test('the version is that of the package which defines a base class', () => {
  const client = new (class extends pg.Client {})()
  expect([versionOf('pg', client), versionOf('pg', new Map())]).toEqual([packageVersion('pg'), undefined])
})
