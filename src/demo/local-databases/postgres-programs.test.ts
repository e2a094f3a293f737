import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { findPostgres } from './postgres-programs.ts'

test('CONCORDAT_POSTGRES chooses the server, and a folder without one is an error, not a reason to take another', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'concordat-programs-'))
  onTestFinished(() => {
    vi.unstubAllEnvs()
    rmSync(folder, { recursive: true })
  })
  vi.stubEnv('CONCORDAT_POSTGRES', folder)
  writeFileSync(join(folder, 'initdb'), '')
  await expect(findPostgres()).rejects.toThrow(/lacks initdb or postgres\. Name PostgreSQL's bin folder/)
  writeFileSync(join(folder, 'postgres'), '')
  expect(await findPostgres()).toEqual({ initdb: join(folder, 'initdb'), postgres: join(folder, 'postgres') })
})
