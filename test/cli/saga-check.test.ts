// @module-tag slow
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { sagas } from '../../src/workflows/saga/index.ts'
import { concordat as command, root } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

test('S13: a deploy is refused whose code no longer reaches what an open saga must compensate, and nothing is done', async () => {
  const servers = new LocalServers()
  const dataDir = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  const DATABASE = (await servers.startPostgres()).url()
  const pool = new pg.Pool({ connectionString: DATABASE })
  pool.on('error', () => {})
  const journal = postgres(pool, { name: 'flights' })
  const concordat = await Concordat.embedded({ data: dataDir, resources: [journal as never] })
  const trips = sagas(concordat, { name: 'test', database: journal, create: true })
  onTestFinished(async () => {
    await trips.close()
    await concordat.close()
    await pool.end()
    await servers.close()
    rmSync(dataDir, { recursive: true, force: true })
  })
  const book = trips.define('book', async (saga, _: object) => {
    for (const step of ['seat', 'room']) await saga.step(step, () => 7, { compensate: () => undefined })
    await saga.event('approved')
  })
  const other = trips.define('other', (saga, _: object) => saga.event('never'))
  const module = join(root, 'test/cli/checked-sagas.mjs')
  const check = (env: Record<string, string>, ...args: string[]) =>
    command(['saga', 'check', ...args], { env: { DATABASE, ...env } })
  // Before the first deploy there are no tables.
  expect((await check({ STEPS: 'seat' }, module)).stdout).toBe('All 0 open sagas can continue with this code.\n')

  await trips.start()
  await Promise.all([outside(() => book.begin('one', {})), outside(() => other.begin('two', {}))])
  await until('both wait', async () => (await trips.list({ state: 'waiting' })).length === 2)

  const good = await check({ STEPS: 'seat room car' }, module)
  expect(good).toEqual({
    code: 0,
    stdout:
      'Not checked, because this module does not define them: other.\nAll 1 open sagas can continue with this code.\n',
    stderr: '',
  })
  const bad = await check({ STEPS: 'seat car' }, module)
  expect(bad).toMatchObject({ code: 1, stderr: '' })
  expect(bad.stdout).toContain('1 of 1 open sagas would stop with this code:')
  expect(bad.stdout).toMatch(/^book +one +its code does not reach room before it reaches car, which is not finished$/m)
  expect(JSON.parse((await check({ STEPS: 'car' }, module, '--json')).stdout)).toMatchObject({
    checked: 1,
    stopping: [{ name: 'book', id: 'one' }],
  })
  const begins = await check({ STEPS: 'seat', BEGINS: 'yes' }, module)
  expect(begins).toMatchObject({ code: 2, stderr: expect.stringContaining('begins or changes sagas') })
  expect(await check({}, join(root, 'nowhere.mjs'))).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/nowhere.mjs can't be loaded: Cannot find module/),
  })
  const none = await check({ DATA: join(dataDir, 'another') }, join(root, 'examples/sagas/book-trip.mjs'))
  expect(none).toMatchObject({ code: 2, stderr: expect.stringContaining('SAGA_CHECK') })
  expect((await trips.list()).map(({ state }) => state)).toEqual(['waiting', 'waiting'])

  // The release before this one made two tables less.
  await pool.query('DROP TABLE concordat_saga_event, concordat_saga_override')
  expect((await check({ STEPS: 'seat' }, module)).code).toBe(1)
})
