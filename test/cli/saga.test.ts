// @module-tag slow
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { Registry } from 'prom-client'
import { expect, onTestFinished, test } from 'vitest'
import { tagsOf, testEach } from '../../lab/support/base/tags.ts'
import { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { Refused, type Sagas, sagas } from '../../src/workflows/saga/index.ts'
import { concordat as command } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

const { measureSagas } = (await import('../../examples/sagas/metrics.mjs' as string)) as {
  readonly measureSagas: (trips: Sagas, registers: readonly Registry[]) => void
}

const databases = [
  {
    title: 'PostgreSQL',
    async open(servers: LocalServers) {
      const url = (await servers.startPostgres()).url()
      const pool = new pg.Pool({ connectionString: url })
      pool.on('error', () => {})
      return { url, journal: postgres(pool, { name: 'flights' }), close: () => pool.end() }
    },
  },
  {
    title: 'MariaDB',
    async open(servers: LocalServers) {
      const url = (await servers.startMariadb()).url()
      const pool = mysql2.createPool({ uri: url })
      return {
        url: url.replace(/^\w+:/, 'mariadb:'),
        journal: mysql(pool, { name: 'flights' }),
        close: () => pool.end(),
      }
    },
  },
]

type Run = (
  ...args: string[]
) => Promise<{ readonly code: number | null; readonly stdout: string; readonly stderr: string }>

/** Sagas in a database of their own, and `concordat saga` for it. */
async function start(open: (typeof databases)[number]['open']): Promise<{ readonly trips: Sagas; readonly run: Run }> {
  const servers = new LocalServers()
  const dataDir = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  const { url, journal, close } = await open(servers)
  const concordat = await Concordat.embedded({ data: dataDir, resources: [journal as never] })
  const trips: Sagas = sagas(concordat, { name: 'test', database: journal, create: true })
  onTestFinished(async () => {
    await trips.close()
    await concordat.close()
    await close()
    await servers.close()
    rmSync(dataDir, { recursive: true, force: true })
  })
  return { trips, run: (...args) => command(['saga', ...args, '--database', url]) }
}

const inEachDatabase = testEach(databases, ({ title }) => tagsOf(title, title === 'PostgreSQL'))

inEachDatabase(
  'sagas in $title are listed, shown, turned back and let go on from the command line',
  async ({ open }) => {
    const { trips, run } = await start(open)
    let isMended = false
    const book = trips.define('book', async (saga, { waits }: { waits: boolean }) => {
      await saga.step('seat', async () => 7, {
        compensate: () => {
          if (!isMended) throw new Refused('the seat is locked')
        },
      })
      await saga.call('pay', async () => {
        if (waits) throw new Error('the bank is closed')
        throw new Refused('the card was declined')
      })
    })
    await trips.start()
    await expect(book.run('one', { waits: false })).rejects.toMatchObject({ code: 'SAGA_STUCK' })
    await outside(() => book.begin('two', { waits: true }))
    const list = await run('list', '--state', 'stuck')
    expect(list.stdout).toMatch(/^NAME +ID +STATE +BEGUN +PROBLEM\nbook +one +stuck +.* ago +.*the seat is locked/)
    const shown = await run('show', 'book', 'one')
    expect(shown.stdout).toMatch(/book one is stuck.*\nproblem: .*the seat is locked.*\ninput: +\{"waits":false\}\n/)
    expect(shown.stdout).toMatch(/seat +done +7\n/)
    expect(await run('retry', 'book', 'two')).toMatchObject({
      code: 1,
      stdout: 'Nothing was changed: book two is not stuck.\n',
    })
    isMended = true
    expect(await run('retry', 'book', 'one', '--by', 'Ann', '--reason', 'unlocked')).toMatchObject({
      code: 0,
      stdout: 'It continues.\n',
    })
    expect((await run('cancel', 'book', 'two', '--reason', 'the bank stays closed')).stdout).toBe(
      'It is compensating.\n',
    )
    await until('both are compensated', async () => (await trips.list({ state: 'compensated' })).length === 2)
    expect((await run('show', 'book', 'one')).stdout).toMatch(/Ann decided .* to retry the saga: unlocked/)
    expect(JSON.parse((await run('show', 'book', 'two', '--json')).stdout)).toMatchObject({
      state: 'compensated',
      overrides: [{ action: 'cancel', by: expect.stringContaining('@'), reason: 'the bank stays closed' }],
    })
    expect(await run('show', 'book', 'three')).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('there is no'),
    })
  },
)

inEachDatabase(
  'S12: a person answers and skips the steps of a stuck saga in $title, and who did it and why stays with it',
  async ({ open }) => {
    const { trips, run } = await start(open)
    const refunds: unknown[] = []
    const book = trips.define('book', async (saga, _: object) => {
      await saga.step('seat', async () => 7, { compensate: () => Promise.reject(new Refused('the seat is locked')) })
      await saga.call('pay', () => Promise.reject(new Error('no answer')), {
        attempts: 1,
        compensate: (paid: unknown) => {
          if (paid === undefined) throw new Refused('which payment was it?')
          refunds.push(paid)
        },
      })
    })
    await trips.start()
    await expect(book.run('one', {})).rejects.toMatchObject({ code: 'SAGA_STUCK' })
    const shown = await run('show', 'book', 'one')
    expect(shown.stdout).toMatch(/pay +gaveUp +"pay failed 1 times: no answer"\n/)

    const why = ['--reason', 'the bank found it', '--by', 'Ann']
    const unconfirmed = await run('answer', 'book', 'one', 'pay', '--result', '{"charge":9}', ...why)
    expect(unconfirmed).toMatchObject({ code: 2, stderr: expect.stringContaining('add --yes') })
    expect(unconfirmed.stdout).toContain('the compensation of pay gets the result {"charge":9}')
    expect(await run('answer', 'book', 'one', 'pay', '--result', 'nine', ...why)).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('It is not JSON'),
    })
    expect((await run('skip', 'book', 'one', 'pya', ...why, '--yes')).stderr).toContain('There is: seat, pay')
    expect((await run('skip', 'book', 'one', 'pay', '--yes')).stderr).toContain('Add --reason')
    expect(refunds).toEqual([])

    const answered = await run('answer', 'book', 'one', 'pay', '--result', '{"charge":9}', ...why, '--yes')
    expect(answered).toMatchObject({ code: 0, stdout: expect.stringContaining('It continues.\n') })
    const problem = async (): Promise<string> => JSON.parse((await run('show', 'book', 'one', '--json')).stdout).problem
    await until('the next step is the problem', async () => (await problem()).endsWith('the seat is locked'))
    expect(refunds).toEqual([{ charge: 9 }])
    expect((await run('skip', 'book', 'one', 'seat', '--reason', 'freed it myself', '--by', 'Bob', '--yes')).code).toBe(
      0,
    )
    await expect(book.run('one', {})).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
    const { stdout } = await run('show', 'book', 'one')
    expect(stdout).toMatch(/Ann decided .* ago to answer pay: the bank found it\n/)
    expect(stdout).toMatch(/Bob decided .* ago to skip seat: freed it myself\n/)
    expect((await run('skip', 'book', 'one', 'seat', ...why, '--yes')).stderr).toContain('book one is compensated')
  },
)

inEachDatabase('a person gives a saga in $title its event, and hears of a wrong name', async ({ open }) => {
  const { trips, run } = await start(open)
  const spend = trips.define('spend', (saga, _: object) => saga.event<{ by: string }>('approved'))
  await trips.start()
  await outside(() => spend.begin('one', {}))
  await until('it waits', async () => (await trips.list({ state: 'waiting' })).length === 1)
  expect(await trips.counts()).toEqual([{ name: 'spend', state: 'waiting', count: 1, oldestMs: expect.any(Number) }])
  const metrics = new Registry()
  measureSagas(trips, [metrics])
  expect(await metrics.metrics()).toMatch(
    /concordat_sagas_readable 1\n[\s\S]*concordat_sagas\{saga="spend",state="waiting"\} 1\n[\s\S]*concordat_oldest_saga_seconds\{saga="spend",state="waiting"\} [\d.]+\n/,
  )

  const tell = (...args: string[]) => run('tell', 'spend', ...args)
  expect((await tell('one', 'aproved')).stdout).toMatch(/^It does not wait for aproved yet.*It waits for approved\.\n$/)
  expect(await tell('one', 'approved', '--data', 'Ann')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('It is not JSON'),
  })
  expect(await tell('one', 'approved', '--data', '{"by":"Ann"}')).toMatchObject({ code: 0, stdout: 'It continues.\n' })
  expect(await spend.run('one', {})).toEqual({ by: 'Ann' })
  expect(await trips.counts()).toEqual([])
  expect(await tell('one', 'approved', '--data', '{"by":"Bob"}')).toMatchObject({
    code: 1,
    stdout: 'Nothing was changed: approved already has another answer: {"by":"Ann"}.\n',
  })
  expect((await tell('one', 'paid')).stdout).toContain('spend one waits for nothing, because it is done')
  expect((await tell('two', 'approved')).stdout).toContain('there is no saga spend two')
})

test('a database that is missing, unreachable or without sagas is named, and its password is not', async () => {
  expect(await command(['saga', 'list'])).toMatchObject({ code: 2, stderr: expect.stringContaining('--database') })
  const bad = await command(['saga', 'list', '--database', 'redis://:secret@localhost'])
  expect(bad.code).toBe(2)
  expect(bad.stderr).toContain('write its URL as postgres://')
  const away = await command(['saga', 'list', '--database', 'postgres://me:secret@127.0.0.1:1/x'])
  expect(away.code).not.toBe(0)
  expect(away.stderr).toContain("the tables of the sagas can't be read")
  expect(`${bad.stderr}${away.stderr}`).not.toContain('secret')
})
