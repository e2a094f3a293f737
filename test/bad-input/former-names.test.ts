import pg from 'pg'
import { describe, expect, expectTypeOf, onTestFinished, test } from 'vitest'
import { option } from '../../src/base/index.ts'
import { Concordat } from '../../src/exports/concordat.ts'
import { inbox } from '../../src/exports/messages.ts'
import { postgresJournal } from '../../src/exports/participant.ts'
import { postgres } from '../../src/exports/postgres.ts'
import type * as raft from '../../src/exports/raft.ts'
import * as saga from '../../src/exports/saga.ts'
import { everyCrash } from '../../src/exports/testing.ts'

const HOUR_MS = 3_600_000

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
  ['sagas', 'retentionMs', (app, options) => saga.sagas(app.concordat, { journal: app.database, ...options })],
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

test('the value of an alias replaces the default, and an undefined one does not', () => {
  const check = option.objectWithAlias(
    { name: 'now', alias: 'old' },
    { now: option.withDefault(option.whole(1, 9), 5) },
  )
  const given = [{ old: 2 }, { old: 2, now: undefined }, { old: undefined }, { old: undefined, now: 3 }]
  expect(given.map((each) => check(each))).toEqual([{ now: 2 }, { now: 2 }, { now: 5 }, { now: 3 }])
})

test('the former exports are the current ones', () => {
  expect(saga.everyCrash).toBe(everyCrash)
  expectTypeOf<saga.CallOptions<number>>().toEqualTypeOf<saga.StepCallOptions<number>>()
  expectTypeOf<raft.CallOptions>().toEqualTypeOf<raft.RequestOptions>()
})
