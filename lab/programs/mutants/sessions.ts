// Faults in the state of a session, and in the habits of mysql2's users.
import { edit } from '../../sim/mutants/mutant.ts'
import type { Operation } from '../program.ts'
import { has, MARIADB, PG, POSTGRES_JS, type ProgramMutant, SQL } from './mutant.ts'

const SHARED = `${SQL}/ambient/shared-session.ts`
const USES = `${SQL}/text/state-uses.ts`
const MYSQL = 'src/databases/mysql'

type Use = Extract<Operation, { kind: 'shared-session' }>

function replaced(cell: string, matches: (use: Use) => boolean) {
  const shape = has((each) => each.kind === 'shared-session' && each.side === 'a' && matches(each))
  return { cell, hazard: 'shared-session', shape, roundPrograms: 8, check: 'lost-write' } as const
}

function taken(cell: string, name: string) {
  return replaced(
    cell,
    ({ state, intruder, bystander }) => state === name && !['none', 'send'].includes(intruder) && !bystander,
  )
}

function leftAlone(cell: string, name: string, by: string) {
  const uses = replaced(
    cell,
    ({ state, intruder, bystander }) => state === name && intruder === 'none' && bystander === by,
  )
  return { ...uses, check: 'needless-abort' } as const
}

const EVERY_INSERT_HAS_ID = edit(SHARED, 'isWithoutId?.(result) === true', 'false')
const LITERAL_GENERATES_ID = edit(USES, 'PLAIN_INSERT.exec(text)', 'GENERATES_ID.exec(text)')

export const SESSION_MUTANTS: readonly ProgramMutant[] = [
  {
    name: "a LAST_INSERT_ID() that is another connection's",
    ...taken(MARIADB, 'last-insert-id'),
    edits: [edit(SHARED, ' || this.#isReplaced(ID, sender)', '')],
  },
  {
    name: "a currval() that is another connection's",
    ...taken(PG, 'currval'),
    edits: [edit(SHARED, '(named.length > 0 ? named : own)', '[]')],
  },
  {
    name: "a plain call's LAST_INSERT_ID() that is a message's",
    ...replaced(MARIADB, ({ isPlainCall }) => isPlainCall),
    edits: [edit(SHARED, 'text.includes(MESSAGE_COLUMNS)', 'false')],
  },
  {
    name: 'a statement that runs with the setting of another connection',
    ...taken(PG, 'set'),
    edits: [edit(SHARED, 'if (changesSession) this', 'if (false) this')],
  },
  {
    name: 'a variable of MySQL that another connection has assigned',
    ...taken(MARIADB, 'into'),
    edits: [edit(SHARED, 'this.#set(name, sender, sender)', 'void name')],
  },
  {
    name: "a ROW_COUNT() that is another connection's",
    ...taken(MARIADB, 'row-count'),
    edits: [edit(SHARED, 'if (isInterrupted &&', 'if (false &&')],
  },
  {
    name: 'a setting that another connection has replaced with another object',
    ...taken(PG, 'object'),
    edits: [
      edit(
        'src/databases/postgres/local-settings.ts',
        '  const whole =',
        `  if (typeof value !== 'string') return "''"\n  const whole =`,
      ),
    ],
  },
  {
    name: 'a replaced setting whose name is quoted',
    ...taken(PG, 'quoted-setting'),
    edits: [edit(USES, "statement.toLowerCase().replace(/[\"`]/g, '')", 'statement.toLowerCase()')],
  },
  {
    name: 'a currval() after an insert that quotes the name of its table',
    ...taken(PG, 'quoted-table'),
    edits: [edit(USES, 'bare(table) }', 'table.toLowerCase() }')],
  },
  {
    name: "a setting that another connection's RESET ALL has removed",
    ...taken(PG, 'reset-setting'),
    edits: [edit(SHARED, "names.includes('all')", 'false')],
  },
  {
    name: 'a replaced setting that is the second assignment of its SET',
    ...taken(MARIADB, 'second-assignment'),
    edits: [edit(USES, 'plain.matchAll(NEXT_SETTING)', '[]')],
  },
  {
    name: 'a replaced variable that only a trigger reads',
    ...taken(MARIADB, 'trigger'),
    edits: [edit(SHARED, 'isConstant(state) &&', 'state.startsWith(SETTING) &&')],
  },
  {
    name: 'an advisory lock that two connections hold at once',
    ...taken(PG, 'lock'),
    edits: [edit(SHARED, "if (lock !== 'takes') return", 'return')],
  },
  {
    name: 'a refusal of a variable that another connection has set to the same constant',
    ...leftAlone(MARIADB, 'constant', 'same-value'),
    edits: [edit(USES, "plain.includes('(') ?", 'true ?')],
  },
  {
    name: 'a refusal of LAST_INSERT_ID() after an insert that generates no id',
    ...leftAlone(MARIADB, 'last-insert-id', 'without-id'),
    edits: [EVERY_INSERT_HAS_ID],
  },
  {
    name: "a message's id that is hidden by an insert that generates no id",
    ...replaced(MARIADB, ({ isPlainCall, bystander }) => isPlainCall && bystander === 'without-id'),
    edits: [EVERY_INSERT_HAS_ID],
  },
  {
    name: 'a refusal of currval() after two connections have inserted into a second table',
    ...leftAlone(PG, 'second-table', 'second-table'),
    edits: [edit(SHARED, '(named.length > 0 ? named : own)', 'own')],
  },
  {
    name: 'a refusal of lastval() after the word "insert" in a literal',
    ...leftAlone(PG, 'lastval', 'literal'),
    edits: [LITERAL_GENERATES_ID],
  },
  {
    name: `a message's id that is hidden by the word "insert" in a literal`,
    ...replaced(MARIADB, ({ isPlainCall, bystander }) => isPlainCall && bystander === 'literal'),
    edits: [LITERAL_GENERATES_ID],
  },
  {
    name: 'a ROW_COUNT() that is replaced because of the word "call" in a literal',
    ...replaced(MARIADB, ({ state, intruder }) => state === 'copied-row-count' && intruder === 'none'),
    edits: [edit(`${MYSQL}/statements/hidden-rollbacks.ts`, 'const code = withoutLiterals(statement)', 'return true')],
  },
  {
    name: 'a ROW_COUNT() that is replaced before an EXECUTE passes it on',
    ...replaced(MARIADB, ({ state, intruder }) => state === 'executed-row-count' && intruder === 'none'),
    edits: [edit(`${MYSQL}/statements/hidden-rollbacks.ts`, ' && !READS_LAST_RESULT.test(code)', '')],
  },
  {
    name: 'a RESET ALL that counts as an escape',
    ...replaced(POSTGRES_JS, ({ state }) => state === 'reset'),
    check: 'needless-escape',
    edits: [edit('src/databases/postgres/branch/marker-keeper.ts', 'MAY_RESET.test(text)', 'false')],
  },
  {
    name: 'a write to a MyISAM table that raw() names',
    cell: MARIADB,
    hazard: 'expanded',
    check: 'needless-escape',
    edits: [edit(`${MYSQL}/statements/statement-arguments.ts`, "'toSqlString' in each", 'false')],
  },
  {
    name: 'an UPDATE of a MyISAM table that sets an object',
    cell: MARIADB,
    hazard: 'expanded',
    check: 'ignored-failure',
    edits: [edit(`${MYSQL}/statements/statement-arguments.ts`, 'SETS_OBJECT.test(sql)', 'false')],
  },
  {
    name: "a procedure's hidden ROLLBACK behind EXECUTE",
    cell: MARIADB,
    hazard: 'procedure',
    check: 'surviving-write',
    edits: [edit(`${MYSQL}/statements/hidden-rollbacks.ts`, '\\b(?:call|execute)', '^call')],
  },
  {
    name: "a procedure's hidden TRUNCATE",
    cell: MARIADB,
    hazard: 'procedure',
    check: 'surviving-write',
    edits: [edit(`${MYSQL}/statements/hidden-rollbacks.ts`, ", 'Com_truncate'", '')],
  },
  {
    name: 'an abort after a closed stream of WITH',
    cell: MARIADB,
    hazard: 'left-stream',
    check: 'needless-abort',
    edits: [edit(`${MYSQL}/commands.ts`, '|with\\b', '')],
  },
  {
    name: "a refusal of end() on a pool's connection of mysql2",
    cell: MARIADB,
    hazard: 'pool-end',
    check: 'needless-abort',
    edits: [edit(`${MYSQL}/ambient-pool.ts`, '    end: (callback', '    unused: (callback')],
  },
]
