import type { Server, SqlServer } from './matrix.ts'
import { SIDES } from './program.ts'
import { BLANK, type Untyped } from './stacks/client.ts'

const COLUMNS = '(id int primary key, who varchar(40))'
const OUTBOX = 'concordat_programs_outbox'
const INSERT_EXISTING = "insert into bookings values (-1, 'existing')"
const NON_TRANSACTIONAL = ['myisam_rows', 'aria_rows', 'archive.hidden_rows']

/** Applications connect to MySQL and MariaDB as this user. */
export const MYSQL_USER = 'programs'

/** The oracle's own connection to a database, which passes through neither Concordat nor the proxy. */
export type Inspector = Pick<SqlInspector, 'ids' | 'prepared' | 'rollBackPrepared' | 'deleteRows'>

export async function openInspector(server: Server, url: string): Promise<Inspector> {
  if (server !== 'mongodb') return SqlInspector.open(server, url)
  const bookings: Untyped = new (await import('mongodb')).MongoClient(url).db().collection('bookings')
  await bookings.replaceOne({ _id: -1 }, { who: 'existing' }, { upsert: true })
  return {
    ids: async () => new Set<number>(await bookings.distinct('_id', { who: { $ne: BLANK } })),
    prepared: async () => [],
    rollBackPrepared: async () => {},
    deleteRows: () => bookings.deleteMany({ _id: { $gt: 0 } }),
  }
}

export class SqlInspector {
  static async open(server: SqlServer, url: string): Promise<SqlInspector> {
    if (server !== 'postgres')
      return new SqlInspector(server, await (await import('mysql2/promise')).createConnection(url))
    const client = new (await import('pg')).default.Client({ connectionString: url })
    await client.connect()
    return new SqlInspector(server, client)
  }

  /** Creates the databases `a` and `b` on a new server, and in PostgreSQL also `eager`. */
  static async createDatabases(server: SqlServer, urlOf: (database?: string) => string): Promise<void> {
    const run = async (url: string, statements: readonly string[]): Promise<void> => {
      const inspector = await SqlInspector.open(server, url)
      for (const statement of statements) await inspector.#query(statement)
      await inspector.close()
    }
    await run(
      urlOf(),
      SIDES.map((side) => `create database ${side}`),
    )
    for (const side of SIDES) await run(urlOf(side), schemaOf(server))
    // A database without foreign tables takes another path, which `b` covers.
    await run(urlOf('a'), server === 'postgres' ? foreignSchema(new URL(urlOf('a'))) : userSchema(server))
    if (server !== 'postgres') return
    await run(urlOf(), ['create database eager', 'create role restricted'])
    await run(urlOf('eager'), [...schemaOf(server), ...foreignSchema(new URL(urlOf('eager'))), ...EAGER_SCHEMA])
    for (const database of ['a', 'eager']) await run(urlOf(database), RESTRICTED_PRIVILEGES)
  }

  readonly #isPostgres: boolean
  readonly #connection: Untyped

  private constructor(server: SqlServer, connection: Untyped) {
    this.#isPostgres = server === 'postgres'
    this.#connection = connection.on('error', () => {})
  }

  /** The ids of all committed writes, from one snapshot. @throws Error if only a part of a nested write exists */
  async ids(): Promise<Set<number>> {
    const [half] = await this.#query('select id from guests where id not in (select id from bookings)')
    if (half !== undefined) throw new Error(`guest ${half.id} was committed without its nested booking`)
    const bookings = `bookings where who is null or who <> '${BLANK}'`
    const tables = this.#isPostgres ? [bookings] : [bookings, ...NON_TRANSACTIONAL]
    const messages = `select cast(topic as decimal) as id from ${OUTBOX}`
    const rows = await this.#query([messages, ...tables.map((table) => `select id from ${table}`)].join(' union all '))
    return new Set(rows.map(({ id }) => Number(id)))
  }

  /** The names of the prepared transactions, as SQL. */
  async prepared(): Promise<string[]> {
    if (this.#isPostgres) {
      const rows = await this.#query('select gid from pg_prepared_xacts where database = current_database()')
      return rows.map(({ gid }) => `'${gid}'`)
    }
    return (await this.#query('xa recover')).map(
      ({ data, gtrid_length: length, formatID }) => `'${data.slice(0, length)}', '${data.slice(length)}', ${formatID}`,
    )
  }

  /** Ends what a failed round has left, whose locks would block the next one. */
  async rollBackPrepared(): Promise<void> {
    for (const name of await this.prepared()) {
      await this.#query(`${this.#isPostgres ? 'rollback prepared' : 'xa rollback'} ${name}`).catch(() => {})
    }
  }

  async deleteRows(): Promise<void> {
    // Each round uses the same ids. An insert over a deleted row that InnoDB has not purged takes a shared lock, which can become a gap
    // lock after a rollback to a savepoint. A write in `outside()` would then wait for its own program.
    if (!this.#isPostgres) for (const statement of ['truncate bookings', INSERT_EXISTING]) await this.#query(statement)
    const others = this.#isPostgres
      ? ['bookings where id > 0']
      : [...NON_TRANSACTIONAL, 'myisam_source', 'aria_source', 'owned']
    for (const table of ['guests', 'serials', OUTBOX, ...others]) await this.#query(`delete from ${table}`)
  }

  close(): Promise<void> {
    return this.#connection.end()
  }

  async #query(sql: string): Promise<Untyped[]> {
    const result = await this.#connection.query(sql)
    return this.#isPostgres ? result.rows : result[0]
  }
}

/** `far` is the table `bookings` of the same database, through a second session. */
function foreignSchema({ hostname, port, pathname, username }: URL): string[] {
  return [
    'create extension postgres_fdw',
    'create extension dblink',
    `create server own foreign data wrapper postgres_fdw options (host '${hostname}', port '${port}', dbname '${pathname.slice(1)}')`,
    `create user mapping for public server own options (user '${username}')`,
    "create foreign table far (id int, who text) server own options (table_name 'bookings')",
    "create function book_far(int, text) returns int language sql as 'insert into far values ($1, $2) returning id'",
    `create function book_at_once(int, text) returns text language sql as $$
      select dblink_exec('own', format('insert into bookings values (%s, %L)', $1, $2)) $$`,
    // Its name only ends like that of a handler which Concordat trusts.
    "create function not_postgres_fdw_handler() returns fdw_handler language c as '$libdir/postgres_fdw', 'postgres_fdw_handler'",
    'create foreign data wrapper eager handler not_postgres_fdw_handler',
    // Programs may abort after using it, so they would not notice that it is unreachable.
    'select from far',
  ]
}

const RESTRICTED_PRIVILEGES = [
  'revoke select on pg_foreign_server from public',
  'grant all on all tables in schema public to restricted',
  ...['tables', 'sequences'].map((kind) => `alter default privileges grant all on ${kind} to restricted`),
]

/** A write to `at_once` reaches `bookings` through a trigger that calls dblink, so no rollback undoes it. */
const EAGER_SCHEMA = [
  'create server eager foreign data wrapper eager',
  `do $$ begin
    execute (select 'alter server eager options (' || string_agg(format('%s %L', option_name, option_value), ', ') || ')'
      from pg_foreign_server, pg_options_to_table(srvoptions) where srvname = 'own');
    execute format('create user mapping for public server eager options (user %L)', user);
  end $$`,
  'create table sink (id int, who text)',
  `create function pass_on() returns trigger language plpgsql set search_path = public as $$
    begin perform book_at_once(new.id, new.who); return null; end $$`,
  'create trigger pass_on before insert on sink for each row execute function pass_on()',
  'create table deferred (id int, who text)',
  `create function book_later() returns trigger language plpgsql as $$
    begin insert into at_once values (new.id, new.who); return null; end $$`,
  'create constraint trigger book after insert on deferred initially deferred for each row execute function book_later()',
  "create foreign table at_once (id int, who text) server eager options (table_name 'sink')",
  // Only the search path tells which `twin` a statement means.
  "create foreign table twin (id int, who text) server eager options (table_name 'sink')",
  'create schema other create table twin (id int, who text)',
  'create table unique_at_commit (id int unique initially deferred)',
  'create table spare (id int)',
  'create table emptied (id int)',
  "create foreign table emptied_at_once (id int) server eager options (table_name 'emptied')",
  "create function book_eagerly(int, text) returns void language sql as 'insert into at_once values ($1, $2)'",
]

/**
 * In the database `archive`, the name `myisam_rows` is that of an InnoDB table, `twin` is the MyISAM namesake of one in `a`, and the user may
 * not read the definition of `hidden_rows`.
 */
function userSchema(server: SqlServer): string[] {
  const privileges = [
    ...SIDES.map((side) => `all on ${side}.*`),
    'process on *.*',
    ...(server === 'mysql' ? ['xa_recover_admin on *.*', 'select on performance_schema.*'] : []),
    'all on archive.myisam_rows',
    'all on archive.twin',
    'insert (id, who) on archive.hidden_rows',
  ]
  return [
    'create database archive',
    `create table archive.myisam_rows ${COLUMNS}`,
    `create table archive.hidden_rows ${COLUMNS} engine = MyISAM`,
    `create table twin ${COLUMNS}`,
    `create table archive.twin ${COLUMNS} engine = MyISAM`,
    `create user ${MYSQL_USER}`,
    ...privileges.map((privilege) => `grant ${privilege} to ${MYSQL_USER}`),
    // The user can read only the functions that it has defined.
    'create table visits (id int) engine = MyISAM',
    `create definer = ${MYSQL_USER} function visit() returns int deterministic begin insert into visits values (1); return 1; end`,
    `create definer = ${MYSQL_USER} function visitors() returns int deterministic return (select count(*) from visits)`,
    'create view total as select visitors() as n',
    'create view counted as select visit() as n',
  ]
}

function schemaOf(server: SqlServer): string[] {
  const common = [
    `create table bookings ${COLUMNS}`,
    INSERT_EXISTING,
    `create table guests ${COLUMNS}`,
    'create table one as select 1 as n',
    'create table serials (id serial primary key, who text)',
  ]
  if (server === 'postgres') {
    return [
      ...common,
      "create function book(int) returns void language sql as 'insert into bookings values ($1)'",
      "create function announce(text) returns void language sql as $$ select pg_notify('news', $1) $$",
    ]
  }
  // MySQL has no Aria.
  const engines = Object.entries({ myisam: 'MyISAM', aria: server === 'mariadb' ? 'Aria' : 'MEMORY' })
  return [
    ...common,
    'create table owned (id int, who varchar(40))',
    `create trigger book_own after insert on owned for each row
      if new.id = @owner then insert into bookings values (new.id, new.who); end if`,
    'create procedure commits() commit',
    'create procedure echoes(given int, out echo int) set echo = given',
    `create procedure empties(id int, who text) begin
      declare continue handler for sqlexception do 0; insert into bookings values (id, who); truncate guests;
    end`,
    `create procedure undoes(id int, who text) begin
      declare continue handler for sqlexception do 0; insert into bookings values (id, who); rollback;
    end`,
    ...engines.flatMap(([name, engine]) => [
      `create table ${name}_rows ${COLUMNS} engine = ${engine}`,
      `create table ${name}_source ${COLUMNS}`,
      // The application's user may not read the procedure, so only a rollback reveals the write.
      `create procedure ${name}_copy(id int, who text) insert into ${name}_rows values (id, who)`,
      `create trigger ${name}_copy after insert on ${name}_source for each row call ${name}_copy(new.id, new.who)`,
    ]),
  ]
}
