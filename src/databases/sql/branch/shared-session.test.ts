import { expect, test } from 'vitest'
import { classify } from '../text/classify.ts'
import { MYSQL_SYNTAX, POSTGRES_SYNTAX, type Syntax } from '../text/lexer.ts'
import { OWN_INSERT, SharedSession } from './shared-session.ts'

/** Each line begins with the letter of its sender: `h` may run a hook, and `n` is in a nested transaction. @returns the last one's refusal */
function run(syntax: Syntax, ...lines: string[]): string | undefined {
  const session = new SharedSession()
  const senders = new Map<string, object>()
  const results = lines.map((line) => {
    const [name, text] = [line[0]!, line.slice(2)]
    const user = { maySetUp: name === 'h', isNested: name === 'n' }
    return session.admit(user, senders.getOrInsert(name, {}), classify(text, syntax))
  })
  expect(results.slice(0, -1).filter(Boolean)).toEqual([])
  return results.at(-1)
}

const [ORDER, AUDIT] = ['insert into orders values ()', 'insert into audit values ()']
const MESSAGE = `${OWN_INSERT} INTO "outbox" VALUES ($1, $2, $3, $4, $5)`

test.each([
  [`a ${ORDER}`, `b ${AUDIT}`, 'a select LAST_INSERT_ID()'],
  [`a ${ORDER}`, 'b call makes()', 'a select @@last_insert_id'],
  ['a update ids set n = last_insert_id(n + 1)', `b ${AUDIT}`, 'a select last_insert_id()'],
  [`a ${MESSAGE}`, 'b update t set n = 1', 'c select last_insert_id()'],
  [`a ${ORDER}`, `a ${MESSAGE}`, 'a select last_insert_id()'],
  [`a ${MESSAGE}`, "b update t set note = 'please replace battery'", 'c select last_insert_id()'],
  ["a set @n = 1, time_zone = '+01:00'", "b set time_zone = '+02:00'", 'a select now()'],
  ["a set @user = 'ann'", "b set @user = 'bob'", 'a update t set n = 1'],
  ['a set @n = (select n from t)', 'b set @n = (select n from t)', 'a select @n'],
  ["a select get_lock('k', 9)", "b select get_lock('other', 9)", "b select get_lock('k', 9)"],
  ['a use ann', 'b use bob', 'a select 1'],
  ["a set time_zone = '+01:00'", "b SET @@SESSION.time_zone = '+02:00'", 'a select now()'],
  ['a set @x = 1, @y = 2', 'b select 1, 2 into @z, @Y', 'a call books(@y)'],
  ['a set @n = @n + 1', 'b set @n = @n + 1', 'a set @n = @n + 1'],
  ['a call finds(@id)', 'b call finds(@id)', 'a select @id'],
  ['a select sql_calc_found_rows * from t', 'b select 1', 'a select found_rows()'],
])('MySQL: a sender does not get the state of another: %s; %s; %s', (...lines) => {
  expect(run(MYSQL_SYNTAX, ...lines)).toBeDefined()
})

test.each([
  [`a ${ORDER}`, `b ${ORDER}`, "a select currval('orders_id_seq')"],
  ["a select nextval('s')", `b ${AUDIT}`, 'a select lastval()'],
  ['a set search_path = ann', "b select set_config('search_path', 'bob', false)", 'a select 1'],
  ['a set local role ann', 'b select 1', 'h set role app'],
  ['a set role ann', 'b select 1', 'h set role app'],
  ['a set role ann', 'b reset role', 'a select 1'],
  ['a set search_path = ann', 'b reset all', 'a select 1'],
  ['a set "app.tenant" = 1', 'b set app.tenant = 2', 'a select 1'],
  [`a ${ORDER}`, 'b insert into public."orders" default values', "a select currval('orders_id_seq')"],
  ['a select pg_advisory_lock(1)', 'b select 1', 'b select pg_advisory_lock(1)'],
])('PostgreSQL: a sender does not get the state of another: %s; %s; %s', (...lines) => {
  expect(run(POSTGRES_SYNTAX, ...lines)).toBeDefined()
})

test.each([
  // An ORM borrows a connection for each statement.
  [`a ${ORDER}`, 'b select 1', 'c select last_insert_id()'],
  ['a select sql_calc_found_rows * from t', 'b select found_rows()'],
  [`a ${ORDER}`, 'b update t set n = 1', 'a select last_insert_id()'],
  [`a ${ORDER}`, `b ${AUDIT}`, `a ${ORDER}; select last_insert_id()`],
  [`a ${MESSAGE}`, `b ${ORDER}`, 'c select last_insert_id()'],
  [`a ${MESSAGE}`, "b insert into notes values ('about last_insert_id()')"],
  ['a use ann', 'b use ann', 'a select 1'],
  ['a use ann', 'b use bob', 'a use ann'],
  ['a select 1 into @x', "b select 2, ' into @x' into @xy", 'a select @x'],
  ['a set @tenant = 7', 'b set @tenant = 7', 'a select @tenant'],
  ['a set foreign_key_checks = 0', `b ${ORDER}`, 'c set foreign_key_checks = 1'],
  [`a ${ORDER}`, "b update t set note = 'please insert coin'", 'a select last_insert_id()'],
  ["a select get_lock('k', 9)", "a do release_lock('k')", "b select get_lock('k', 9)"],
  ["a select get_lock('k', 9)", "b do release_lock('k')", "c select get_lock('k', 9)"],
  ['a set @x = 1', 'b set @x = 2', 'a set @x = 3', 'a select @x'],
])('MySQL: a sender that relies on nothing replaced is left alone: %j %j %j', (...lines) => {
  expect(run(MYSQL_SYNTAX, ...lines)).toBeUndefined()
})

test.each([
  [`a ${ORDER}`, `b ${AUDIT}`, "a select currval('orders_id_seq')"],
  [`a ${ORDER}; ${AUDIT}`, `b ${AUDIT}`, "a select currval('orders_id_seq')"],
  ['a select pg_advisory_xact_lock(1)', 'b select 1', 'b select pg_advisory_xact_lock(1)'],
  ['a set search_path = ann', "b set time zone 'UTC'", 'a select 1'],
  ['a set role app', 'n set local role ann', 'h set role app'],
  ["a set time zone 'UTC'", "h set time zone 'UTC'", 'a select 1'],
  [`a ${ORDER}`, `a ${MESSAGE}`, "a select currval('orders_id_seq')"],
  ['a set local role ann', 'b set local role bob', 'a select 1'],
  ['a set search_path = ann', 'b set search_path = bob', 'c select 1'],
])('PostgreSQL: a sender that relies on nothing replaced is left alone: %s; %s; %s', (...lines) => {
  expect(run(POSTGRES_SYNTAX, ...lines)).toBeUndefined()
})
