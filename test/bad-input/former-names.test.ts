import pg from 'pg'
import { describe, expect, expectTypeOf, onTestFinished, test } from 'vitest'
import { option } from '../../src/base/index.ts'
import { Concordat, type EmbeddedOptions } from '../../src/exports/concordat.ts'
import { httpParticipant } from '../../src/exports/http.ts'
import { joining } from '../../src/exports/joining.ts'
import { kv } from '../../src/exports/kv.ts'
import { inbox } from '../../src/exports/messages.ts'
import { keyValueParticipant, participant, postgresJournal } from '../../src/exports/participant.ts'
import { postgres } from '../../src/exports/postgres.ts'
import type * as raft from '../../src/exports/raft.ts'
import * as saga from '../../src/exports/saga.ts'
import { everyCrash } from '../../src/exports/testing.ts'

import { testFolder } from '../support/fixtures.support.ts'

const HOUR_MS = 3_600_000
const NOWHERE = '127.0.0.1:9'

const service = () => ({ name: 'a', journal: testFolder(), prepare() {}, commit() {}, abort() {} })

/** Nothing connects. */
function application() {
  const pool = new pg.Pool({ host: '127.0.0.1', port: 9 })
  const database = postgres(pool, { name: 'flights' })
  const concordat = new Concordat({ decideIn: database })
  onTestFinished(() => concordat.close())
  return { pool, database, concordat }
}

type Create = (app: ReturnType<typeof application>, options: object) => unknown

describe.each<[string, string, Create]>([
  ['sagas', 'retentionMs', (app, options) => saga.sagas(app.concordat, { database: app.database, ...options })],
  ['inbox', 'retentionMs', (app, options) => inbox(app.concordat, { database: app.database, name: 'a', ...options })],
  ['postgresJournal', 'rememberMs', (app, options) => postgresJournal(app.pool, options)],
])('%s() with %s', (_, former, create) => {
  test('accepts it instead of keepMs, or with the same value', () => {
    expect(create(application(), { [former]: HOUR_MS })).toBeDefined()
    expect(create(application(), { [former]: HOUR_MS, keepMs: HOUR_MS })).toBeDefined()
  })

  test('refuses an invalid value, and one that differs from keepMs', () => {
    const refusal = expect.objectContaining({ code: 'INVALID_OPTIONS', key: former })
    expect(() => create(application(), { [former]: 0 })).toThrow(refusal)
    expect(() => create(application(), { [former]: HOUR_MS, keepMs: 2 * HOUR_MS })).toThrow(refusal)
  })

  test('suggests only keepMs for an unknown option', () => {
    expect(() => create(application(), { keep: 1 })).toThrow(new RegExp(`^(?!.*${former}).*keepMs`))
  })
})

describe.each<[string, (options: object) => Promise<{ close(): Promise<void> }>]>([
  ['new Concordat', async (options) => new Concordat({ coordinators: NOWHERE, ...options })],
  ['Concordat.embedded', async (options) => Concordat.embedded({ data: testFolder(), ...options })],
  ['kv', async (options) => kv({ name: 'a', address: NOWHERE, ...options })],
  ['joining', async (options) => joining({ coordinators: NOWHERE, resources: [application().database], ...options })],
  ['participant', async (options) => participant({ ...service(), coordinators: NOWHERE, ...options })],
  ['httpParticipant', async (options) => httpParticipant({ ...service(), credentials: 'none', ...options })],
  [
    'keyValueParticipant',
    async (options) => keyValueParticipant({ name: 'a', coordinators: NOWHERE, data: testFolder(), ...options }),
  ],
])('%s()', (_, open) => {
  test.each([{ cluster: 'shop' }, { clusterId: 'shop' }, { cluster: 'shop', clusterId: 'shop' }])(
    'accepts %o',
    async (options) => {
      await expect((await open(options)).close()).resolves.toBeUndefined()
    },
  )

  test('refuses a clusterId that is invalid, or differs from cluster', async () => {
    await expect(open({ clusterId: '!' })).rejects.toThrow(/cluster/i)
    await expect(open({ cluster: 'shop', clusterId: 'other' })).rejects.toThrow('cluster replaces it')
  })
})

test('a service without cluster, and an embedded coordinator without data, are refused under the current name', async () => {
  await expect(participant({ ...service(), coordinators: NOWHERE })).rejects.toMatchObject({ key: 'cluster' })
  await expect(Concordat.embedded({})).rejects.toMatchObject({ key: 'data' })
})

test('sagas() takes its database under either name, and asks for the current one', () => {
  const { concordat, database } = application()
  expect(saga.sagas(concordat, { journal: database }).schema).toBe(saga.sagas(concordat, { database }).schema)
  expect(() => saga.sagas(concordat, {})).toThrow(expect.objectContaining({ key: 'database' }))
  expect(() => saga.sagas(concordat, { database, journal: application().database })).toThrow('database replaces it')
})

test("a service's journal checks its timeout under either name", () => {
  const { pool } = application()
  for (const key of ['timeoutMs', 'localMs']) {
    expect(postgresJournal(pool, { [key]: 2_000 })).toBeDefined()
    expect(() => postgresJournal(pool, { [key]: 1 })).toThrow(expect.objectContaining({ key }))
  }
})

test('dataDir and data open the same directory, and a typed program can still read dataDir', async () => {
  const options: EmbeddedOptions = { dataDir: testFolder() }
  const data: string = options.dataDir
  await using _first = await Concordat.embedded(options)
  await expect(Concordat.embedded({ data })).rejects.toMatchObject({ code: 'WAL_LOCKED' })
})

test('the value of an alias replaces the default, and an undefined one does not', () => {
  const check = option.objectWithAliases({ old: 'now' }, { now: option.withDefault(option.whole(1, 9), 5) })
  const given = [{ old: 2 }, { old: 2, now: undefined }, { old: undefined }, { old: undefined, now: 3 }]
  expect(given.map((each) => check(each))).toEqual([{ now: 2 }, { now: 2 }, { now: 5 }, { now: 3 }])
})

test('an unrelated member of the prototype does not conflict with an alias', () => {
  const check = option.objectWithAliases({ old: 'now' }, { now: option.whole(1, 9) })
  expect(check(Object.assign(Object.create({ now() {} }), { old: 2 }))).toEqual({ now: 2 })
})

test('the former exports are the current ones', () => {
  expect(saga.everyCrash).toBe(everyCrash)
  expectTypeOf<saga.CallOptions<number>>().toEqualTypeOf<saga.StepCallOptions<number>>()
  expectTypeOf<raft.CallOptions>().toEqualTypeOf<raft.RequestOptions>()
})
