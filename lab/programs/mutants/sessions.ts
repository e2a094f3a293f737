// Faults in the state of a session, and in the habits of mysql2's users.
import { edit } from '../../sim/mutants/mutant.ts'
import type { Operation } from '../program.ts'
import { has, MARIADB, PG, POSTGRES_JS, type ProgramMutant, SQL } from './mutant.ts'

const SHARED = `${SQL}/ambient/shared-session.ts`
const MYSQL = 'src/databases/mysql'

type Use = Extract<Operation, { kind: 'shared-session' }>

function replaced(cell: string, matches: (use: Use) => boolean) {
  const shape = has((each) => each.kind === 'shared-session' && each.side === 'a' && matches(each))
  return { cell, hazard: 'shared-session', shape, roundPrograms: 8, check: 'lost-write' } as const
}

export const SESSION_MUTANTS: readonly ProgramMutant[] = [
  {
    name: "a LAST_INSERT_ID() that is another connection's",
    ...replaced(MARIADB, ({ state, intruder }) => state === 'id' && intruder === 'borrowed'),
    edits: [edit(SHARED, ' || this.#isReplaced(ID, sender)', '')],
  },
  {
    name: "a currval() that is another connection's",
    ...replaced(PG, ({ state, intruder, spelling }) => state === 'id' && intruder === 'pool' && spelling % 2 === 1),
    edits: [edit(SHARED, '(named.length > 0 ? named : own)', '[]')],
  },
  {
    name: "a plain call's LAST_INSERT_ID() that is a message's",
    ...replaced(MARIADB, ({ intruder, spelling }) => intruder === 'send' && spelling % 2 === 0),
    edits: [edit(SHARED, 'text.includes(MESSAGE_COLUMNS)', 'false')],
  },
  {
    name: 'a statement that runs with the setting of another connection',
    ...replaced(PG, ({ state, intruder }) => state === 'setting' && intruder !== 'none'),
    edits: [edit(SHARED, 'if (changesSession) this', 'if (false) this')],
  },
  {
    name: 'a variable of MySQL that another connection has assigned',
    ...replaced(
      MARIADB,
      ({ state, intruder, spelling }) => state === 'setting' && intruder !== 'none' && [1, 2].includes(spelling % 4),
    ),
    edits: [edit(SHARED, 'this.#set(name, sender, sender)', 'void name')],
  },
  {
    name: "a ROW_COUNT() that is another connection's",
    ...replaced(MARIADB, ({ state, intruder }) => state === 'result' && intruder !== 'none'),
    edits: [edit(SHARED, 'if (isInterrupted &&', 'if (false &&')],
  },
  {
    name: 'a RESET ALL that counts as an escape',
    ...replaced(POSTGRES_JS, ({ state }) => state === 'result'),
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
