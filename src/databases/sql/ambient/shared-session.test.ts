import { expect, test } from 'vitest'
import { MYSQL_SYNTAX, POSTGRES_SYNTAX, type Syntax } from '../text/split-statements.ts'
import { changesSession } from '../text/statement-effects.ts'
import { SharedSession } from './shared-session.ts'

/** Each line begins with the letter of its sender. @returns the state that the last one finds replaced */
function run(syntax: Syntax, ...lines: string[]): string | undefined {
  const session = new SharedSession(syntax)
  const senders = new Map<string, object>()
  const results = lines.map((line) => {
    const [name, text] = [line[0]!, line.slice(2)]
    const isFollowUp = senders.has(name)
    if (!isFollowUp) senders.set(name, {})
    return session.note({ text, isFollowUp }, senders.get(name)!, changesSession(text))
  })
  expect(results.slice(0, -1).filter(Boolean)).toEqual([])
  return results.at(-1)
}

const [ORDER, AUDIT] = ['insert into orders values ()', 'insert into audit values ()']
const MESSAGE = 'INSERT INTO "outbox" (id, topic, message_key, body, headers) VALUES ($1, $2, $3, $4, $5)'

test.each([
  [`a ${ORDER}`, `b ${AUDIT}`, 'a select LAST_INSERT_ID()'],
  [`a ${ORDER}`, 'b call makes()', 'a select @@last_insert_id'],
  ['a update ids set n = last_insert_id(n + 1)', `b ${AUDIT}`, 'a select last_insert_id()'],
  [`a ${MESSAGE}`, 'b update t set n = 1', 'c select last_insert_id()'],
  ['a use ann', 'b use bob', 'a select 1'],
  ["a set time_zone = '+01:00'", "b SET @@SESSION.time_zone = '+02:00'", 'a select now()'],
  ['a set @x = 1, @y = 2', 'b select 1, 2 into @z, @Y', 'a call books(@y)'],
  ['a call finds(@id)', 'b call finds(@id)', 'a select @id'],
  ['a select sql_calc_found_rows * from t', 'b select 1', 'a select found_rows()'],
])('MySQL: a sender does not get the state of another: %s; %s; %s', (...lines) => {
  expect(run(MYSQL_SYNTAX, ...lines)).toBeDefined()
})

test.each([
  [`a ${ORDER}`, `b ${ORDER}`, "a select currval('orders_id_seq')"],
  ["a select nextval('s')", `b ${AUDIT}`, 'a select lastval()'],
  ['a set search_path = ann', "b select set_config('search_path', 'bob', false)", 'a select 1'],
  ['a set role ann', 'b reset role', 'a select 1'],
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
  ['a set @x = 1', 'b set @x = 2', "a select 'ann@x', @xy"],
  ['a set @x = 1', 'b set @x = 2', 'a set @x = 3', 'a select @x'],
])('MySQL: a sender that relies on nothing replaced is left alone: %j %j %j', (...lines) => {
  expect(run(MYSQL_SYNTAX, ...lines)).toBeUndefined()
})

test.each([
  [`a ${ORDER}`, `b ${AUDIT}`, "a select currval('orders_id_seq')"],
  ['a set search_path = ann', "b set time zone 'UTC'", 'a select 1'],
  ['a set local role ann', 'b set local role bob', 'a select 1'],
  ['a set search_path = ann', 'b set search_path = bob', 'c select 1'],
])('PostgreSQL: a sender that relies on nothing replaced is left alone: %s; %s; %s', (...lines) => {
  expect(run(POSTGRES_SYNTAX, ...lines)).toBeUndefined()
})
