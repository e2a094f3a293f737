import { describe, expect, test } from 'vitest'
import { VirtualClock } from '../../../lab/support/base/virtual-clock.ts'
import { follow, Survey, usesIn } from './survey.ts'
import { classify } from './text/classify.ts'
import { MYSQL_SYNTAX, POSTGRES_SYNTAX, type Syntax } from './text/lexer.ts'

type Entry = readonly [kind: string, name: string, detail?: string, events?: string]

/** @param db that of names without one. In PostgreSQL, the search path decides instead */
function reacher(syntax: Syntax, entries: readonly Entry[], db?: string) {
  const rows = entries.map(([kind, qualified, detail = null, events = null]) => {
    const [db, name] = qualified.split('.')
    return { db, name, kind, detail, events }
  })
  const survey = new Survey(rows, syntax, new VirtualClock())
  return (sql: string, path?: readonly string[]) => {
    const uses = classify(sql, syntax).executed.flatMap((statement) => usesIn(statement, db, survey))
    return follow(uses, () => survey, path)
  }
}

describe('in PostgreSQL', () => {
  const reach = reacher(POSTGRES_SYNTAX, [
    ['table', 'public.remote', 'foreign'],
    ['table', 'public.users'],
    ['table', 'legacy.users', 'foreign'],
    ['table', 'Old Shop.a"b', 'foreign'],
  ])
  const tableOf = (sql: string, path?: readonly string[]) => {
    const table = reach(sql, path).irreversible?.table
    return table && `${table.db}.${table.name}`
  }

  test.each([
    ['INSERT INTO Remote(n) VALUES (1)', 'public.remote'],
    ['insert /* a comment */ into"public" . "remote" default values', 'public.remote'],
    ['UPDATE ONLY shop.legacy.users AS u SET n = 1', 'legacy.users'],
    ['WITH gone AS (DELETE FROM remote RETURNING *) SELECT 1', 'public.remote'],
    ['UPDATE users SET n = 1; TRUNCATE TABLE legacy.users', 'legacy.users'],
    ['TRUNCATE users *, "x,;", ONLY (legacy.users) CASCADE', 'legacy.users'],
    ['DELETE FROM ONLY (remote)', 'public.remote'],
    ['DO $$ BEGIN TRUNCATE users, remote; END $$', 'public.remote'],
    ['COPY "a""b" FROM STDIN', 'Old Shop.a"b'],
    ['DO $$ BEGIN UPDATE remote SET n = 1; END $$', 'public.remote'],
  ])('P10: %j writes to %s', (sql, table) => {
    expect(tableOf(sql, ['public', 'legacy'])).toBe(table)
  })

  test('P10: without a search path, a name may mean a table in any schema', () => {
    expect(tableOf('UPDATE users SET n = 1')).toBe('legacy.users')
  })

  test.each([
    'INSERT INTO users SELECT * FROM legacy.users',
    'UPDATE users SET n = 1 FROM remote',
    'INSERT INTO archive.remote VALUES (1)',
    'TRUNCATE "x, remote", users; SELECT 1, remote FROM notes',
    'LOCK users; UPDATE public.users SET n = 1',
    'INSERT INTO remote_copy VALUES (1)',
    "INSERT INTO notes VALUES ('update remote') -- update remote",
    'SELECT copy remote, "update" remote, "update remote" FROM notes',
    "DO $$ BEGIN -- update remote\n RAISE 'cannot update remote'; END $$",
    'CREATE FUNCTION note() RETURNS void LANGUAGE sql AS $$ INSERT INTO remote VALUES (1) $$',
  ])('%j writes to no foreign table', (sql) => {
    expect(tableOf(sql, ['public', 'legacy'])).toBeUndefined()
  })
})

describe('in MySQL', () => {
  const reach = reacher(
    MYSQL_SYNTAX,
    [
      ['table', 'app.log', 'MyISAM'],
      ['table', 'app.seats'],
      ['trigger', 'app.seats', 'BEGIN IF NEW.n > 0 THEN CALL ping(); END IF; END', 'update'],
      ['routine', 'app.ping', 'BEGIN CALL pong(); END'],
      ['routine', 'app.pong', 'BEGIN CALL ping(); INSERT INTO log VALUES (1); END'],
      ['routine', 'app.hidden'],
      ['routine', 'other.ping', 'INSERT INTO log VALUES (1)'],
    ],
    'app',
  )

  test.each(['UPDATE seats SET n = 1', 'INSERT seats SET n = 1 ON DUPLICATE KEY UPDATE n = 2', 'CALL app.ping'])(
    'P10: %s leads to the table, also through a cycle',
    (sql) => expect(reach(sql).irreversible?.table.name).toBe('log'),
  )

  test.each(['INSERT seats SELECT * FROM log', 'SELECT 1 AS ping', 'CALL other.ping()'])('%s does not', (sql) => {
    expect(reach(sql)).not.toHaveProperty('irreversible')
    expect(reach(sql).isOpaque).toBe(false)
  })

  test('a hidden program and an EXECUTE are opaque, and a new table is unknown', () => {
    expect([reach('CALL hidden()').isOpaque, reach('EXECUTE s').isOpaque]).toEqual([true, true])
    expect(reach('DELETE FROM newer WHERE n = ABS(1)').unknown).toMatchObject([{ db: 'app', name: 'newer' }])
  })
})

test('one caller refreshes a survey that has just become stale, and every caller one that is old', async () => {
  const clock = new VirtualClock()
  const survey = new Survey([], MYSQL_SYNTAX, clock)
  const twice = () => [survey.claimRefresh(), survey.claimRefresh()]
  expect(twice()).toEqual([false, false])
  await clock.advance(10_000)
  expect(twice()).toEqual([true, false])
  await clock.advance(20_000)
  expect(twice()).toEqual([true, true])
})
