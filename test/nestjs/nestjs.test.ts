// @module-tag slow
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { testFolder, testPool, testServers } from '../support/fixtures.support.ts'
import { root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'

test('a NestJS application books in two databases or in none, and closes when it is stopped', async () => {
  const server = await testServers().startPostgres()
  const [FLIGHTS_URL, HOTELS_URL] = [server.url(), server.url('hotels')]
  const flights = testPool({ connectionString: FLIGHTS_URL, max: 1 })
  await flights.query('create database hotels')
  const hotels = testPool({ connectionString: HOTELS_URL, max: 1 })
  await flights.query('create table seats (id int, guest text); insert into seats values (1), (2)')
  await flights.query('create table journal (what text)')
  await hotels.query('create table rooms (id int, guest text); insert into rooms values (1)')

  const folder = testFolder()
  const example = join(root, 'examples/nestjs')
  const tsx = [join(root, 'node_modules/tsx/dist/cli.mjs'), '--tsconfig', join(example, 'tsconfig.json')]
  const env = { FLIGHTS_URL, HOTELS_URL, PORT: '0' }
  const application = TestProcess.node([...tsx, join(example, 'main.ts')], { cwd: folder, env })
  const url = await application.says(/^listening at (.*)\n/)

  const book = async (guest: string, seat: number, room: number): Promise<number> => {
    const body = JSON.stringify({ guest, seat, room })
    const answer = await fetch(`${url}/trips`, {
      method: 'POST',
      body,
      headers: { 'content-type': 'application/json' },
    })
    return answer.status
  }
  expect(await book('Ann', 1, 1)).toBe(201)
  expect(await book('Bob', 2, 1)).toBe(409)
  expect((await flights.query('select * from seats order by id')).rows).toEqual([
    { id: 1, guest: 'Ann' },
    { id: 2, guest: null },
  ])
  expect((await hotels.query('select guest from rooms')).rows).toEqual([{ guest: 'Ann' }])
  // A transaction of its own stays when the one around it is rolled back.
  expect((await flights.query('select * from journal')).rows).toEqual([{ what: 'Ann asks' }, { what: 'Bob asks' }])
  await application.kill('SIGTERM')
})
