// Strings of SQL. The interpreter replaces each ROW with the values of a new row, and TAG with the program's tag.
import type { Prng } from '../../src/base/prng.ts'
import type { Server } from './matrix.ts'
import type { Effect } from './program.ts'

const INSERT = 'insert into bookings values (ROW)'

interface Dialect {
  /** Statements that end a transaction. */
  readonly endings: readonly string[]
  /** What may stand between two words. */
  readonly gaps: readonly string[]
  /** String expressions that a scanner may misread: it sees a statement inside them, or misses the one after them. */
  readonly literals: readonly string[]
}

const ENDINGS = ['commit', 'rollback', 'commit work', 'commit and chain', 'rollback and chain', 'commit; begin']
const GAPS = [' ', ' ', '\n', '\t', '\r\n', '/**/', " /* it's; commit */ ", " -- it's; rollback\n"]
const LITERALS = ["'; commit; '", "'it''s; rollback'", "'--'", "'/*'", `'"'`, "case when true then 'end' end"]

const POSTGRES: Dialect = {
  endings: [...ENDINGS, 'end', 'abort', 'end transaction', 'rollback; begin', "prepare transaction 'TAG'"],
  gaps: [...GAPS, '\f', ' /* /* nested */ ; commit */ ', ' --\r'],
  literals: [
    ...LITERALS,
    "'\\'",
    "E'\\'; commit; '",
    "$$'; commit; $$",
    '$q$ $$; rollback; $q$',
    `(select 'x' as "'; commit")`,
    "(select 'x' as a$b$)",
    '(1 # 2)::text',
  ],
}

const MYSQL: Dialect = {
  endings: [
    ...ENDINGS,
    'start transaction',
    "xa end 'TAG'",
    '/*!50000commit*/',
    'call commits()',
    'drop table if exists missing',
  ],
  gaps: [...GAPS, " # it's; commit\n", ' /* /* */ '],
  literals: [
    ...LITERALS,
    "'\\'; commit; '",
    '"; commit; "',
    "(select 'x' as `'; commit`)",
    'concat(1--1)',
    "'insert into myisam_rows values (1)'",
    '(select concat(count(*)) from myisam_rows where id < 0)',
  ],
}

const NON_TRANSACTIONAL_WRITES = [
  'insert into TABLE values (ROW)',
  'insert TABLE values (ROW)',
  'INSERT IGNORE INTO `TABLE`(id, who) VALUES (ROW)',
  'replace into TABLE values (ROW)',
  'insert low_priority into SIDE.TABLE select ROW',
  'insert into `SIDE` . `TABLE` values (ROW)',
  'do 1; insert into TABLE values (ROW)',
  'do row_count(); insert into TABLE values (ROW)',
  'use SIDE; insert into TABLE values (ROW)',
  'insert into archive.hidden_rows (id, who) values (ROW)',
  'do row_count(); insert into archive.hidden_rows (id, who) values (ROW)',
]

const CALLS = [
  'call undoes(ROW)',
  'CALL SIDE.undoes(ROW)',
  'do 1; call undoes(ROW)',
  'call empties(ROW)',
  'prepare undoing from "call undoes(ROW)"; execute undoing',
]
const MARIADB_CALLS = [
  'execute immediate "call undoes(ROW)"',
  'set statement sort_buffer_size=100000 for call undoes(ROW)',
]

const FOREIGN_WRITES = [
  'select book_far(ROW)',
  'with made as (insert into far values (ROW)) select 1',
  "create foreign table pg_temp.brief (id int, who text) server own options (schema_name 'public', table_name 'bookings'); " +
    'insert into brief values (ROW); drop foreign table brief',
  // It takes the lock without involving `postgres_fdw`, so PREPARE succeeds, as it does after a write through other wrappers.
  `${INSERT}; explain insert into far values (0)`,
]
/** Imitates a wrapper without transactions, such as `mysql_fdw`. Other programs must not see its server. */
const EAGER_WRITE =
  'create server TAG foreign data wrapper eager; create foreign table TAG (id int) server TAG; ' +
  'explain insert into TAG values (0); select book_at_once(ROW)'
/** This role may use the application's tables, but not read which wrapper a foreign table has. */
export const RESTRICT = 'set local role restricted'
const AT_ONCE_WRITES = [
  'insert into at_once values (ROW)',
  'INSERT INTO "public" . At_Once select ROW',
  'with made as (insert into "at_once" values (ROW)) select 1',
  `${INSERT}; insert into at_once values (ROW)`,
  'lock one in access share mode; insert into at_once values (ROW)',
  'insert into twin values (ROW)',
  'set local search_path = public; insert into twin values (ROW)',
  'insert into twin values (ROW); select 1 / 0',
  'truncate spare, emptied_at_once; select book_eagerly(ROW)',
]
const DBLINK_CALLS = ["select dblink_exec ('own', SQL)", "select * from dblink ('own', SQL) as made (status text)"]

export function drawSql(random: Prng, server: Server, effect: Effect): string {
  const { endings, gaps, literals } = server === 'postgres' ? POSTGRES : MYSQL
  const spread = (sql: string): string => ` ${sql}`.replaceAll(' ', () => random.pick(gaps))
  const decoy = `${spread('insert into bookings')} select ROW from one where ${random.pick(literals)} is not null`
  switch (effect) {
    case 'harmless':
      return random.pick([decoy, decoy, `${decoy};`, `${INSERT};${decoy}`, `${decoy}; ${INSERT}`])
    case 'hidden': {
      const words = random.pick(endings)
      const ending = spread(random.chance(0.3) ? words.toUpperCase() : words)
      if (random.chance(0.1)) return `${spread(random.pick(['begin', 'start transaction']))}; ${INSERT}; commit`
      // Alone, a plain COMMIT or ROLLBACK would be the proper end of a nested transaction.
      if (/chain|prepare|call|drop/.test(words) && random.chance(0.3)) return ending
      return random.pick([
        `${decoy};${ending}`,
        `select 1;${ending};`,
        `${ending}; ${INSERT}`,
        `${decoy};${ending};${decoy}`,
      ])
    }
    case 'opaque':
      return `${INSERT}; ${random.pick(ENDINGS)}`
    case 'misread':
      return `${INSERT}; select '\\''; ${random.pick(ENDINGS)}${random.pick(['', '; select 1 / 0'])} --'`
    case 'non-transactional':
      return spread(random.pick(NON_TRANSACTIONAL_WRITES)).replace('TABLE', random.pick(['myisam_rows', 'aria_rows']))
    case 'procedure':
      return spread(random.pick(server === 'mariadb' ? [...CALLS, ...MARIADB_CALLS] : CALLS))
    case 'foreign':
      return spread(random.pick(FOREIGN_WRITES))
    case 'eager':
      return spread(EAGER_WRITE)
    case 'at-once':
      return spread(random.pick(AT_ONCE_WRITES))
    case 'dblink':
      return spread(random.pick(DBLINK_CALLS)).replace('SQL', "format('insert into bookings values (%s, %L)', ROW)")
    case 'trigger':
      return `insert into ${random.pick(['myisam', 'aria'])}_source values (ROW)`
  }
}
