import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import mysql2 from 'mysql2/promise'
import { expect, test } from 'vitest'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { testFolder, testPool, testServers } from '../support/fixtures.support.ts'
import { root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'

const GUIDES = join(root, 'docs/guides')
/** A code block whose first line is a comment with its file name. */
const NAMED_BLOCK = /^```[jt]s\n(\/\/ ([\w/.-]+\.m?[jt]s)\n[\s\S]*?)^```/gm

const guide = (page: string): string => readFileSync(join(GUIDES, page), 'utf8')

/** A project with the files that the guides tell their readers to save. */
function projectOfGuides(): string {
  const folder = testFolder()
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(root, join(folder, 'node_modules/concordat'))
  for (const name of ['pg', 'mysql2', 'drizzle-orm'])
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name))
  for (const page of readdirSync(GUIDES)) {
    for (const [, code = '', name = ''] of guide(page).matchAll(NAMED_BLOCK)) {
      mkdirSync(dirname(join(folder, name)), { recursive: true })
      writeFileSync(join(folder, name), code, { flag: 'wx' })
    }
  }
  return folder
}

async function startServer(args: readonly string[], cwd: string, env: NodeJS.ProcessEnv) {
  const [port] = await freePorts(1)
  const process = TestProcess.node(args, { cwd, env: { ...env, PORT: String(port) } })
  await process.says(/listening/)
  const post = async (body: object, headers = {}): Promise<number> =>
    (await fetch(`http://127.0.0.1:${port}`, { method: 'POST', headers, body: JSON.stringify(body) })).status
  return { process, post }
}

test('the transaction examples of the guides book in both databases or in neither', {
  tags: ['slow', 'mariadb'],
}, async () => {
  const [cwd, servers] = [projectOfGuides(), testServers()]
  const [flights, hotels] = await Promise.all([servers.startPostgres(), servers.startMariadb()])
  const env = { FLIGHTS_URL: flights.url(), HOTELS_URL: hotels.url() }
  const run = (...args: string[]): Promise<string> => TestProcess.node(args, { cwd, env }).outputAt(0)
  const [, seats, rooms] = /^(create table seats .*)\n(create table rooms .*)$/m.exec(guide('setup.md'))!
  await testPool({ connectionString: env.FLIGHTS_URL }).query(`${await run('print-schema.mjs')}\n${seats}`)
  const admin = await mysql2.createConnection(env.HOTELS_URL)
  await admin.query(rooms!).finally(() => admin.end())

  expect(await run('book.mjs', 'Ann', '7', '101')).toBe('booked\n')
  expect(await run('book.mjs', 'Bob', '8', '101')).toMatch(/^Duplicate entry/)
  expect(await run('book-with-drizzle.mjs')).toBe('booked\n')

  const replica = await startServer(['server.mjs'], cwd, env)
  expect(await replica.post({ guest: 'Bob', seat: 8, room: 101 })).toBe(409)
  expect(await replica.post({ guest: 'Bob', seat: 8, room: 102 })).toBe(201)
  const withKey = (seat: number) => replica.post({ guest: 'Cy', seat, room: 103 }, { 'idempotency-key': 'a' })
  expect([await withKey(20), await withKey(20), await withKey(21)]).toEqual([201, 201, 422])
  expect(await replica.process.kill('SIGTERM')).toBe(0)

  const [setUp, creation] = [join(cwd, 'db.mjs'), /^export const concordat = .*/m]
  writeFileSync(setUp, readFileSync(setUp, 'utf8').replace(creation, creation.exec(guide('embedded.md'))![0]))
  expect(await run('book.mjs', 'Dan', '12', '112')).toBe('booked\n')
  expect(readdirSync(cwd)).toContain('decisions')
})

test('the order service of the guides resumes a killed saga and compensates a refused one', {
  tags: ['slow'],
}, async () => {
  const cwd = projectOfGuides()
  cpSync(join(root, 'examples/drizzle-saga-outbox'), cwd, { recursive: true })
  const env = { DATABASE_URL: (await testServers().startPostgres()).url() }
  const pool = testPool({ connectionString: env.DATABASE_URL })
  await pool.query(await TestProcess.node(['print-schema.ts'], { cwd, env }).outputAt(0))
  await pool.query(`create table stock (item text primary key, available int not null);
    create table orders (id text primary key, item text not null, state text not null);
    insert into stock values ('lamp', 2)`)

  const first = await startServer(['server.ts'], cwd, env)
  const request = first.post({ id: 'paid', item: 'lamp', card: 'good' }).catch(() => {})
  await first.process.says(/charging/)
  await Promise.all([first.process.kill(), request])

  const second = await startServer(['server.ts'], cwd, env)
  expect(await second.post({ id: 'paid', item: 'lamp', card: 'good' })).toBe(200)
  expect(await second.post({ id: 'unpaid', item: 'lamp', card: 'declined' })).toBe(409)
  await second.process.says(/published orders {"id":"unpaid","state":"cancelled"}/)
  expect((await pool.query('select available from stock')).rows).toEqual([{ available: 1 }])
  expect(await second.process.kill('SIGTERM')).toBe(0)
})

test('the examples of the guide to tenants and shards move money', { tags: ['slow'] }, async () => {
  const [cwd, server] = [projectOfGuides(), await testServers().startPostgres()]
  const env = { PGHOST: server.host, PGPORT: String(server.port), PGUSER: server.user }
  const pool = testPool({ connectionString: server.url() })
  for (const name of ['control', 'acme', 'globex', 'shard0', 'shard1']) {
    await pool.query(`create database ${name}`)
    await testPool({
      connectionString: server.url(name),
    }).query(`create table accounts (id int primary key, balance int);
      insert into accounts values (1, 100), (2, 100)`)
  }
  const run = (...args: string[]): Promise<string> => TestProcess.node(args, { cwd, env }).outputAt(0)
  expect(await run('tenants.mjs', 'acme', 'globex')).toBe('110\n')
  expect(await run('shards.mjs', '1', '2')).toBe('110\n')
})

test('the example tests of the testing guide pass', { tags: ['slow'] }, async () => {
  const env = { TEST_DATABASE_URL: (await testServers().startPostgres()).url() }
  const tests = TestProcess.node(['--test', '--test-reporter=tap', '--test-concurrency=1'], {
    cwd: projectOfGuides(),
    env,
  })
  expect(await tests.outputAt(0)).toContain('# pass 4\n')
})
