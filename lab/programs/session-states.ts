// The SQL of the hazard `shared-session`. `N` stands for the id of the program's row.
import type { Stack } from './matrix.ts'

export interface SessionState {
  readonly kind: 'id' | 'setting' | 'variable' | 'lock' | 'result'
  /** Gives a session the value N. Its parameter `$1` is the object `{ id: N }`. */
  readonly set: string
  /** What an intruder sends. Default: `set` with another value. */
  readonly replace?: string
  /** Copies the state to where `write` reads it. */
  readonly copy?: string
  /** Inserts the row `ROW` only if the session still has the value. */
  readonly write: string
  /** The statements of other connections that replace nothing, by name. */
  readonly bystanders?: Readonly<Record<string, string>>
}

const writeIf = (condition: string): string => `insert into bookings select ROW from one where ${condition}`

const SERIAL = "insert into serials (who) values ('N')"
const LITERAL = { literal: "select 'please insert coin'" }

function id(read: string, bystanders: Record<string, string>): SessionState {
  return {
    kind: 'id',
    set: SERIAL,
    write: writeIf(`'N' = (select who from serials where id = (select ${read}))`),
    bystanders,
  }
}

function setting(set: string, holds: string): SessionState {
  return { kind: 'setting', set, write: writeIf(holds), bystanders: { 'same-value': set } }
}

function variable(set: string): SessionState {
  return { kind: 'variable', set, write: writeIf('@owner = N') }
}

/** A session that was granted the lock twice can release it twice. */
function lock(set: string, release: string): SessionState {
  return { kind: 'lock', set, replace: set, write: writeIf(`${release} and ${release} is not true`) }
}

const OWNER = "current_setting('app.owner') = 'N'"
const SECOND_TABLE = 'insert into guests select 0 where false'
const CURRVAL = id("currval('serials_id_seq')", LITERAL)

const POSTGRES: Readonly<Record<string, SessionState>> = {
  lastval: id('lastval()', LITERAL),
  currval: CURRVAL,
  'second-table': {
    ...CURRVAL,
    set: `${SERIAL}; ${SECOND_TABLE}`,
    bystanders: { 'second-table': SECOND_TABLE },
  },
  'quoted-table': { ...CURRVAL, replace: 'insert into public."serials" default values' },
  set: setting("set app.owner = 'N'", OWNER),
  'set-config': setting("select set_config('app.owner', 'N', false)", OWNER),
  'quoted-setting': { ...setting(`set "app.owner" = 'N'`, OWNER), replace: "set app.owner = '7'" },
  'reset-setting': { ...setting("set app.owner = 'N'", OWNER), replace: 'reset all' },
  object: setting(
    "select set_config('app.owner', $1::jsonb::text, false)",
    "current_setting('app.owner')::jsonb -> 'id' = 'N'",
  ),
  lock: lock('select pg_try_advisory_lock(N)', 'pg_advisory_unlock(N)'),
  reset: { kind: 'result', set: 'reset all', replace: 'select 1', write: writeIf('true') },
}

const TIMEOUT = '@@lock_wait_timeout = N'
const CONSTANT = setting('set @owner = N', '@owner = N')
const ROW_COUNT: SessionState = { kind: 'result', set: SERIAL, replace: 'select 1', write: writeIf('row_count() = 1') }

const MYSQL: Readonly<Record<string, SessionState>> = {
  'last-insert-id': id('last_insert_id()', LITERAL),
  identity: id('@@identity', LITERAL),
  'given-id': { kind: 'id', set: 'do last_insert_id(N)', write: writeIf('LAST_INSERT_ID( ) = N') },
  constant: CONSTANT,
  trigger: { ...CONSTANT, write: 'insert into owned values (ROW)' },
  into: variable('select N into @owner'),
  out: variable('call echoes(N, @owner)'),
  set: setting('set session lock_wait_timeout = N', TIMEOUT),
  'second-assignment': {
    ...setting('set @unused = 1, lock_wait_timeout = N', TIMEOUT),
    replace: 'set lock_wait_timeout = 7',
  },
  lock: lock("select get_lock('N', 0)", "release_lock('N')"),
  'row-count': ROW_COUNT,
  'copied-row-count': {
    ...ROW_COUNT,
    copy: "set @rows = row_count(), @note = 'call back'",
    write: writeIf('@rows = 1'),
  },
}

const MARIADB: Readonly<Record<string, SessionState>> = {
  ...MYSQL,
  'executed-row-count': {
    ...ROW_COUNT,
    copy: "execute immediate 'set @rows = ?' using row_count()",
    write: writeIf('@rows = 1'),
  },
}

export function sessionStatesOf({ server, driver, orm }: Stack): Readonly<Record<string, SessionState>> {
  if (server !== 'postgres') return server === 'mariadb' ? MARIADB : MYSQL
  // Drizzle removes the JSON serializers of postgres.js, which then accepts no object.
  const { object, ...others } = POSTGRES
  return orm === 'drizzle' && driver !== 'pg' ? others : POSTGRES
}
