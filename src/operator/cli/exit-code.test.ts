import { readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { ConcordatError, ConfigError } from '../../base/index.ts'
import { CoordinatorUnreachableError } from '../../coordinator/admin-api/index.ts'
import { ConnectFailedError, TlsFailedError } from '../../protocol/wire/index.ts'
import { exitCodeOf } from './exit-code.ts'

class OtherError extends ConcordatError {
  readonly code = 'WAL_FAILED'
}

test('errors that no restart can cure end with 2, temporary ones with 3, and all others with 1', () => {
  for (const error of [new ConfigError('x'), new TlsFailedError('x')]) expect(exitCodeOf(error)).toBe(2)
  for (const error of [new CoordinatorUnreachableError('x'), new ConnectFailedError('x')])
    expect(exitCodeOf(error)).toBe(3)
  for (const error of [new OtherError('x'), new Error('x')]) expect(exitCodeOf(error)).toBe(1)
})

test('no code that ends with 2 is one that passes by itself', () => {
  const source = readFileSync(fileURLToPath(new URL('exit-code.ts', import.meta.url)), 'utf8')
  const errors = readFileSync(fileURLToPath(new URL('../../../docs/reference/errors.md', import.meta.url)), 'utf8')
  const codes = [...source.matchAll(/^ {2}'([A-Z_]+)',$/gm)].map(([, code]) => code)
  expect(codes.length).toBeGreaterThan(20)
  for (const code of codes) expect(errors, code).toMatch(new RegExp(`^\\| \`${code}\` \\| (?!↻)`, 'm'))
})
