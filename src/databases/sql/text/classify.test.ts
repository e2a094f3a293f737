import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { classify, isOrdinary } from './classify.ts'
import { MYSQL_SYNTAX, POSTGRES_SYNTAX } from './lexer.ts'
import { statementsInBody } from './sql-statement.ts'

const inPostgres = (text: string) => classify(text, POSTGRES_SYNTAX)
const inMysql = (text: string) => classify(text, MYSQL_SYNTAX)

test('a string is read once, however long it is', () => {
  for (const text of ['select 1', `select '${'a'.repeat(20_000)}'`]) expect(inPostgres(text)).toBe(inPostgres(text))
})

test('P10: a statement is read again after its session has changed the meaning of backslashes', () => {
  const [text, syntax] = [String.raw`select '\'; commit; -- '`, { ...MYSQL_SYNTAX }]
  expect(classify(text, syntax).ending).toBeUndefined()
  syntax.hasBackslashEscapes = false
  expect(classify(text, syntax).ending).toBe('COMMIT')
})

test('P10: a COMMIT is found after a long string, also if another string has the same length', () => {
  const long = `select '${'a'.repeat(20_000)}'`
  expect(inPostgres(`${long}; select`).ending).toBeUndefined()
  expect(inPostgres(`${long}; commit`).ending).toBe('COMMIT')
})

test('P10: the rows of a bulk insert hide nothing', () => {
  const rows = String.raw`insert into t values (1, 'a\', NULL), (-2.5, $1, '); commit; -- '),`
  expect(inPostgres(`${rows} (3)`)).toMatchObject({
    ending: undefined,
    statements: [{ code: 'insert into t values (3)' }],
  })
  expect(inMysql(`${rows} (3)`).ending).toBe('COMMIT')
  expect(inPostgres(`${rows} (pg_advisory_lock(1)), (3)`).affectsOthers).toBe(true)
  expect(inPostgres("values (1 -- '\n); commit; -- '),").ending).toBe('COMMIT')
})

test('a comment before a statement ends at its own end, not at that of a later one', () => {
  expect(inPostgres('/* tag */ update t set n = case when n > 0 then n /* else null */ end').ending).toBeUndefined()
  expect(inPostgres('/* a */ /** b **/ -- c\n end').ending).toBe('END')
  expect(inPostgres('/* PostgreSQL /* nests */ them */ end').ending).toBe('END')
  expect(inMysql('/* MySQL /* does not */ commit').ending).toBe('COMMIT')
})

test('P10: an executable comment is code whether or not the server skips it, but not inside of a literal', () => {
  expect(inMysql('/*!50000 commit */').ending).toBe('COMMIT')
  expect(inMysql('/*!99999 select */ commit').ending).toBe('COMMIT')
  expect(inMysql('/*!99999 select */ drop table t').isPlainRead).toBe(false)
  expect(inMysql("select '/*! commit */'")).toMatchObject({ ending: undefined, isPlainRead: true })
})

test('only one query or write needs no scan outside of transactions', () => {
  const texts = ['select 1', ' INSERT INTO t VALUES (1);\n', 'select 1; begin', 'begin', '/* select */ begin']
  expect(texts.map(isOrdinary)).toEqual([true, true, false, false, false])
})

test.each([
  ['BEGIN', { kind: 'begin' }],
  ['/* tag */ start  transaction; -- done', { kind: 'begin' }],
  ['BEGIN WORK ISOLATION LEVEL READ\nCOMMITTED', { kind: 'begin', level: 'read committed' }],
  [
    'begin isolation level serializable, read write not deferrable',
    { kind: 'begin', level: 'serializable', access: 'read write' },
  ],
  ['begin read only deferrable', { kind: 'begin', access: 'read only', hasOtherOptions: true }],
  ['START TRANSACTION WITH CONSISTENT SNAPSHOT', { kind: 'begin', hasOtherOptions: true }],
  ['SET TRANSACTION ISOLATION LEVEL REPEATABLE READ;', { kind: 'setTransaction', level: 'repeatable read' }],
  ["set transaction snapshot 'read only'", { kind: 'setTransaction', hasOtherOptions: true }],
  ['END TRANSACTION', { kind: 'commit' }],
  ['abort', { kind: 'rollback' }],
])('%j controls a transaction', (text, control) => {
  expect(inPostgres(text).control).toEqual({ hasOtherOptions: false, ...control })
})

test.each([
  'commit and chain',
  'begin; select 1',
  'rollback to a',
  "commit prepared 'a'",
  'set transaction_isolation = a',
  '',
])('%j is no such statement', (text) => expect(inPostgres(text).control).toBeUndefined())

test('savepoints are listed in order', () => {
  const text =
    "SAVEPOINT `A b`; select 'savepoint c'; ROLLBACK WORK TO /**/ SAVEPOINT D; release savepoint ??; release e"
  expect(inMysql(text).savepoints).toEqual([
    { kind: 'savepoint', name: 'a b' },
    { kind: 'rollbackTo', name: 'd' },
    { kind: 'release', name: '' },
    { kind: 'release', name: 'e' },
  ])
})

test.each([
  '/* tag */ select id from articles where title = \'Ready for update; delete from t\' and "into" = $1',
  '(select 1) union all (values (2)) order by 1',
  'with recursive t(n) as (select 1 union select n + 1 from t), "u" (m) as materialized (select 2) select max(n) from t',
  "select coalesce(json_agg(jsonb_build_object('a', a::numeric(9, 2))) filter (where a > 0), '[]') from t",
  "select row_number() over (partition by date_trunc('day', at)), cast(a as character varying(9)) from t",
  'select * from unnest($1) with ordinality as t(a, n) left join lateral (select pg_catalog.lower(a)) x on true',
  'select * from current_schema(); show search_path',
])('%j is a plain read', (text) => {
  expect(inPostgres(text).isPlainRead).toBe(true)
})

test.each([
  'with gone as (delete from t returning *) select * from gone',
  'with one as (select 1) update t set n = 1',
  'with one as (select 1) update (t, u) set n = 1',
  'with made as (insert into t default values) select 1',
  'select * into copy from t',
  'select * from t for key share',
  "select nextval('s')",
  'select shop.lower(a) from t',
  'select distinct on (a) book(a) from t',
  'with one as (select 1) select * from one, book(seat) as (n int)',
  'select 1; delete from t',
  'explain analyze delete from t',
  "select 'open",
  '',
])('P10: %j is no plain read', (text) => {
  expect(inPostgres(text).isPlainRead).toBe(false)
})

test.each([
  'SELECT "a"."id" FROM "t" "a" WHERE ((("a"."id" = $1)) OR ((?))) LIMIT 1',
  'SELECT COUNT(DISTINCT(?)) FROM t',
  'SELECT a, (SELECT ?) FROM t WHERE (a, b) >= (1, 2) AND c = ( (3) )',
])('parentheses leave a read plain, unless they call an unknown function: %s', (text) => {
  const operands = ['1', 'f(1)', 'f (1)', '"f"(1)', 'f/* */(1)', 'f -- ,\n(1)', 'f # =\n(1)']
  expect(operands.filter((operand) => inMysql(text.replace('?', operand)).isPlainRead)).toEqual(['1'])
})

test.each([
  'LOCK seats',
  'select 1; /* next */ lock table seats',
  "do $$ begin execute 'notify jobs'; end $$",
  'select pg_try_advisory_xact_lock_shared (1)',
  `select "pg_notify"/* one */('jobs', '')`,
  'select notify_workers()',
  'with free as (select id from seats for no key update) select * from free',
])('%j may lock or notify', (text) => {
  expect(inPostgres(text).affectsOthers).toBe(true)
})

test.each([
  'select notify_email, "notify" from users',
  "\nSELECT id FROM products WHERE name = 'door lock';\n",
  'with open as (select * from advisory_notes) select count(*) from open',
  "select id from articles where title = 'Ready for update'",
  "/*service='shop'*/ select notify from articles",
  '(select notify from articles) union (select lock from articles)',
  'select "for update" from articles -- for share',
  "insert into notes values ('lock table seats; notify jobs')",
])('%j takes no lock', (text) => {
  expect(inPostgres(text).affectsOthers).toBe(false)
})

test.each([
  "SET search_path = 'x'",
  'set session characteristics as transaction read only',
  '/* who */ SET ROLE tenant',
  "insert into t values (1); SET TIME ZONE 'UTC'",
  "select set_config('app.tenant', $1, false)",
  "select set_config('app.tenant', $1, $2), set_config('b', 'c', true)",
  'select pg_advisory_lock(1)',
  'select pg_try_advisory_lock_shared(1)',
  'LISTEN orders',
  'create temp table x (id int)',
  'create or replace temporary table x (id int)',
  "select ';--'; /* a */ -- b\n SET x = 1",
  "select ';/*'; -- b\r SET x = 1",
  '/* a /* nested */ comment */ RESET ALL',
  `/*${' long'.repeat(1_000)} */ SET x = 1`,
  'create temp table x (id int); create temp table y (id int) on commit drop',
  'SET/**/NAMES latin1',
  'DO $$ BEGIN SET search_path = other; END $$',
  "DO $$ BEGIN EXECUTE 'SET search_path = ' || name; END $$",
  'CREATE FUNCTION f() RETURNS void LANGUAGE sql AS $$ SET search_path = other $$',
  'declare c cursor with hold for select 1',
  "update pg_settings set setting = 'other' where name = 'search_path'",
])('%j changes the session', (text) => {
  expect(inPostgres(text).changesSession).toBe(true)
})

test.each([
  'update t set x = 1 where y = 2',
  'insert into t values (1) on conflict (id) do update set x = 2',
  "SET LOCAL app.tenant = '7'",
  "SET  /* who */ LOCAL app.tenant = '7'",
  'set transaction isolation level serializable',
  'SET CONSTRAINTS ALL DEFERRED',
  "select set_config('app.tenant', $1, true)",
  'select pg_advisory_xact_lock(1)',
  'create temp table x (id int) on commit drop',
  '/* tag */ update t /* all rows */ set x = 1',
  '-- tag\n update t -- all rows\n set x = 1',
  'select listen, use, temp from reset',
  "insert into notes values ('; set x = 1'), ('create temp table x'), ('pg_advisory_lock(1)')",
  "select set_config('app.tenant', lower($1), true)",
  'DO $$ BEGIN UPDATE t SET x = 1; END $$',
])('%j does not', (text) => {
  expect(inPostgres(text).changesSession).toBe(false)
})

test.each([
  "SELECT GET_LOCK('x', 1)",
  'SET@seats=1',
  'SET LOCAL wait_timeout = 1',
  'SET ?? = 1',
  'SET SESSION TRANSACTION READ ONLY',
  'select id into @id from t',
  'USE`other`',
  'select 1 into @`my seats`',
  'select @my.seats := 1',
  'IF 1 THEN SET @a = 1; END IF',
])('in MySQL, %j changes the session', (text) => {
  expect(inMysql(text).changesSession).toBe(true)
})

test.each([
  'SET GLOBAL wait_timeout = 1',
  'SET TRANSACTION READ ONLY',
  'SET STATEMENT max_statement_time = 1 FOR UPDATE t SET n = 1',
  'insert into notes values (\'@a := 1\', "/*! set a = 1 */")',
])('in MySQL, %j does not', (text) => {
  expect(inMysql(text).changesSession).toBe(false)
})

test.each([
  'CREATE TABLE copied AS SELECT * FROM dblink($1) AS t (n int)',
  'INSERT INTO copied SELECT * FROM ext.dblink ($1) AS t (n int)',
  'COPY (SELECT dblink_exec($1)) TO STDOUT',
  'DO $body$ BEGIN PERFORM dblink_open /* remote */ (a, b); END $body$',
  'DO $$ BEGIN PERFORM -- a copy\n dblink_exec(a); END $$',
  "DO 'BEGIN PERFORM dblink_send_query(a, b); END'",
  "DO $$ BEGIN EXECUTE 'SELECT dblink_exec($1)' USING a; END $$",
  "SELECT * FROM dblink('far', 'SELECT book(1)') AS t (n int)",
  "SELECT * FROM dblink('far', 'SELECT 1; DELETE FROM seats') AS t (n int)",
  "SELECT * FROM dblink('far', 'SELECT ' || $1) AS t (n int)",
  "SELECT * FROM dblink('SELECT 1', $1) AS t (n int)",
  "SELECT dblink_exec(a) FROM dblink('far', 'SELECT a FROM jobs') AS t (a text)",
  "DO $$ BEGIN EXECUTE format($q$ SELECT dblink('far', 'SELECT %s') $q$, a); END $$",
])('P10: %j calls dblink', (sql) => {
  expect(inPostgres(sql).remoteCall).toMatch(/^calls dblink/)
})

test.each([
  'CREATE EXTENSION dblink',
  'CREATE OR REPLACE VIEW far AS SELECT * FROM dblink($1) AS t (n int)',
  'CREATE FUNCTION far() RETURNS text LANGUAGE sql AS $$ SELECT 1; SELECT dblink_exec(a) $$',
  'GRANT EXECUTE ON FUNCTION dblink_exec(text) TO app',
  'CREATE TABLE dblink (id int); CREATE INDEX ON dblink (id)',
  'INSERT INTO "public"."dblink" (id) VALUES (1)',
  'COPY dblink (id) FROM STDIN',
  "SELECT 'dblink_exec()', my_dblink(1), dblink_get_connections()",
  "SELECT * FROM dblink('far', 'SELECT count(*) FROM seats WHERE name = ''Ann''') AS t (n int)",
  'INSERT INTO copied SELECT * FROM ext.dblink($1, $$ SELECT n FROM seats $$, true) AS t (n int)',
])('%j writes nothing through dblink', (sql) => {
  expect(inPostgres(sql).remoteCall).toBeUndefined()
})

test.each([
  [inPostgres, 'WITH gone AS (DELETE FROM ONLY (Shop."A b") RETURNING *) INSERT INTO c SELECT * FROM d', 'shop.A b,c'],
  [inPostgres, 'insert into a values (1) on conflict do update set n = (select n from b for update)', 'a'],
  [inPostgres, 'TRUNCATE a *, ONLY b CASCADE; COPY c FROM STDIN; MERGE INTO d USING e ON true', 'a,b,c,d'],
  [inPostgres, "DO $$ BEGIN IF x THEN UPDATE a SET n = 1; END IF; RAISE 'update b'; END $$", 'a'],
  [inMysql, 'INSERT IGNORE `Shop` . A SELECT replace(x, 1, 2) FROM b ON DUPLICATE KEY UPDATE n = 1', 'Shop.A'],
  [inMysql, 'UPDATE (SELECT * FROM a, b WHERE x) s JOIN (c, d) ON s.id = c.id SET n = 1, m = 2', 'c,d'],
  [inMysql, "DELETE QUICK FROM a WHERE id IN (1, 2); LOAD DATA INFILE 'x' REPLACE INTO TABLE b", 'a,b'],
])('the written tables are found: %# %s', (read, text, tables) => {
  const targets = read(text).executed.flatMap((each) => each.targets)
  expect(targets.map((parts) => parts.join('.')).join()).toBe(tables)
})

test('the body of a trigger shows what it writes and calls', () => {
  const body = 'BEGIN IF NEW.n > 0 THEN INSERT INTO a VALUES (f(1)); ELSE CALL shop.p; END IF; END'
  const statements = statementsInBody(body, MYSQL_SYNTAX)
  expect(statements.flatMap((each) => each.targets)).toEqual([['a']])
  expect(statements.flatMap((each) => each.calls)).toEqual(['values', 'f', 'shop.p'])
})

// With quadratic time each of these would take minutes.
test.each([
  ';--',
  ';--\n',
  ';',
  ' ',
  '/* note */\n',
  '/* /* */ ',
  '/* /* */ */',
  '/*/**/set global ',
  'into temp ',
  'update ',
  'a',
  'a.',
  '(',
  'set_config(',
  ',a(',
  '@a,',
  '\\',
  "'",
  'dblink(',
  'notify_',
])('%j, repeated, is classified in linear time', (part) => {
  const text = `${part.repeat(300_000 / part.length)}x on commit drop local`
  const read = (): void => {
    for (const facts of [inPostgres(`with ${text}`), inMysql(`set ${text}`), inMysql(`update ${text}`)])
      expect(facts.statements[0]?.targets).toBeDefined()
  }
  // Vitest can't interrupt synchronous code.
  expect(() => runInNewContext('read()', { read }, { timeout: 120_000 })).not.toThrow()
})
