import { expect, test } from 'vitest'
import { POSTGRES_SYNTAX } from '../sql/index.ts'
import { type EagerTables, eagerTableIn, readEagerTables } from './eager-tables.ts'

const rows = [
  { possible: true, nspname: 'public', relname: 'remote', quoted: 'public.remote', unqualified: true },
  { nspname: 'legacy', relname: 'users', quoted: 'legacy.users', unqualified: false },
  { nspname: 'Old Shop', relname: 'a"b', quoted: '"Old Shop"."a""b"', unqualified: true },
]
const tables = (await readEagerTables(async () => ({ command: 'SELECT', rows }))) as EagerTables

test.each([
  ['INSERT INTO Remote(n) VALUES (1)', 'public.remote'],
  ['insert /* a comment */ into"public" . "remote" default values', 'public.remote'],
  ['UPDATE ONLY shop.legacy.users AS u SET n = 1', 'legacy.users'],
  ['WITH gone AS (DELETE FROM remote RETURNING *) SELECT 1', 'public.remote'],
  ['UPDATE users SET n = 1; TRUNCATE TABLE legacy.users', 'legacy.users'],
  ['TRUNCATE users *, "x,;", ONLY (legacy.users) CASCADE', 'legacy.users'],
  ['DELETE FROM ONLY (remote)', 'public.remote'],
  ['DO $$ BEGIN TRUNCATE users, remote; END $$', 'public.remote'],
  ['SET LOCAL search_path = legacy; UPDATE users SET n = 1', 'legacy.users'],
  ["SELECT set_config('role', 'legacy', true); UPDATE users SET n = 1", 'legacy.users'],
  ['DO $$ BEGIN UPDATE users SET n = 1; END $$; RESET ROLE', 'legacy.users'],
  ['COPY "a""b" FROM STDIN', '"Old Shop"."a""b"'],
  ['DO $$ BEGIN UPDATE remote SET n = 1; END $$', 'public.remote'],
])('P10: %j writes to %s', (sql, table) => {
  expect(eagerTableIn(sql, POSTGRES_SYNTAX, tables)).toBe(table)
})

test.each([
  'INSERT INTO users SELECT * FROM legacy.users',
  'UPDATE users SET n = 1 FROM remote',
  'INSERT INTO archive.remote VALUES (1)',
  'INSERT INTO "Remote" VALUES (1)',
  'TRUNCATE "x, remote", users; SELECT 1, remote FROM notes',
  'SET LOCAL lock_timeout = 1; UPDATE users SET role = 1',
  'LOCK users; UPDATE public.users SET n = 1',
  'INSERT INTO remote_copy VALUES (1)',
  "INSERT INTO notes VALUES ('update remote') -- update remote",
  'SELECT copy remote, "update" remote, "update remote" FROM notes',
  "DO $$ BEGIN -- update remote\n RAISE 'cannot update remote'; END $$",
  'CREATE FUNCTION note() RETURNS void LANGUAGE sql AS $$ INSERT INTO remote VALUES (1) $$',
])('%j names no eager table as a target', (sql) => {
  expect(eagerTableIn(sql, POSTGRES_SYNTAX, tables)).toBeUndefined()
})
