// Faults with SQL that ends a transaction, or that a rollback cannot undo.
import { edit } from '../../sim/mutants/mutant.ts'
import { flatten } from '../program.ts'
import { RESTRICT } from '../spellings.ts'
import {
  has,
  MARIADB,
  PG,
  POSTGRES_JS,
  POSTGRES_JS_FOLDER,
  type ProgramMutant,
  QUEUE,
  READER_COMMITS_AT_VOTE,
  SQL,
  WITHOUT_CATALOG,
} from './mutant.ts'

const MYSQL_BRANCH = 'src/databases/mysql/branch.ts'
const MYSQL_SENDER = 'src/databases/mysql/statements/statement-sender.ts'
const ENGINES = 'src/databases/mysql/statements/table-engines.ts'
const TRUST_SYNTAX = edit('src/databases/postgres/statement-rules.ts', '[true, false]', '[false]')
const EAGER_WATCH = 'src/databases/postgres/branch/eager-watch.ts'

export const ESCAPE_MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'a hidden PREPARE after the first statement of a string',
    cell: PG,
    hazard: 'hidden',
    check: 'left-prepared',
    edits: [
      edit(
        `${SQL}/text/statement-effects.ts`,
        'splitStatements(text, syntax)',
        'splitStatements(text, syntax).slice(0, 1)',
      ),
    ],
  },
  {
    name: 'a harmless nested comment that is refused',
    cell: PG,
    hazard: 'beside',
    check: 'needless-abort',
    edits: [edit(`${SQL}/text/split-statements.ts`, 'COMMENT_DELIMITER[kind]', 'COMMENT_DELIMITER.mysql')],
  },
  {
    name: "a COMMIT that only the server's reply shows",
    cell: PG,
    hazard: 'opaque',
    check: 'surviving-write',
    edits: [edit(QUEUE, '      this.escape()\n', '      void 0\n')],
  },
  {
    name: 'a write to a MyISAM or Aria table that is sent',
    cell: MARIADB,
    hazard: 'non-transactional',
    check: 'needless-escape',
    edits: [edit(MYSQL_SENDER, "if (found.kind !== 'nonTransactional') continue", 'continue')],
  },
  {
    name: 'a write to a MyISAM or Aria table that is sent after USE',
    cell: MARIADB,
    hazard: 'non-transactional',
    check: 'needless-escape',
    edits: [
      edit(
        'src/databases/mysql/statements/written-tables.ts',
        'database = USE.exec(statement)?.[1] ?? database',
        'if (USE.test(statement)) break',
      ),
    ],
  },
  {
    name: 'a write to a MyISAM or Aria table that is sent after ROW_COUNT()',
    cell: MARIADB,
    hazard: 'non-transactional',
    check: 'needless-escape',
    edits: [edit(MYSQL_SENDER, 'kindAside(runAside, status, target)', "Promise.resolve({ kind: 'unwritten' })")],
  },
  {
    name: "a trigger's write that silently survives an abort",
    cell: MARIADB,
    hazard: 'trigger',
    check: 'surviving-write',
    edits: [edit(MYSQL_SENDER, '#reportIncomplete(): void {', '#reportIncomplete(): void { return;')],
  },
  {
    name: 'a commit after a refused string that starts with BEGIN',
    cell: PG,
    hazard: 'hidden',
    check: 'ignored-failure',
    edits: [edit(`${SQL}/ambient/borrowed-connection.ts`, '[^;]*', '[^]*')],
  },
  {
    name: 'an escape that names the wrong database',
    cell: POSTGRES_JS,
    hazard: 'opaque',
    check: 'needless-escape',
    edits: [edit('src/databases/postgres/postgres-js/query.ts', 'escapeIn(error) !== undefined', 'false')],
  },
  {
    name: 'a transaction that a file of postgres.js replaces',
    cell: POSTGRES_JS,
    hazard: 'opaque',
    check: 'surviving-write',
    edits: [
      edit(
        `${POSTGRES_JS_FOLDER}/query.ts`,
        'const text = readFileSync(',
        "this.#text = ''; const text = readFileSync(",
      ),
    ],
  },
  {
    name: "a comment of MySQL that seems to end Kysely's transaction",
    cell: 'mariadb/kysely/deciding/on',
    hazard: 'late-send',
    check: 'needless-abort',
    edits: [edit('src/workflows/sql-tables/orm-handles.ts', "SYNTAX[kind], 'exec", "POSTGRES_SYNTAX, 'exec")],
  },
  {
    name: 'an escape that a later error in its string hides from postgres.js',
    cell: POSTGRES_JS,
    hazard: 'misread',
    check: 'surviving-write',
    edits: [TRUST_SYNTAX],
  },
  {
    name: "an escape that a later error in its string hides from pg's public API",
    cell: 'pg/no-orm/deciding/off',
    hazard: 'misread',
    check: 'surviving-write',
    edits: [TRUST_SYNTAX],
  },
  {
    name: "a PREPARE after a procedure's hidden ROLLBACK",
    cell: 'mariadb/mysql2-promise/no-orm/embedded/on',
    hazard: 'procedure',
    check: 'surviving-write',
    edits: [edit(MYSQL_BRANCH, 'if (hidden !== undefined) return', 'if (false) return')],
  },
  {
    name: "a one-phase commit after a procedure's hidden ROLLBACK",
    cell: MARIADB,
    hazard: 'procedure',
    check: 'surviving-write',
    edits: [edit(MYSQL_BRANCH, 'if (hidden !== undefined) throw new', 'if (false) throw new')],
  },
  {
    name: 'an escape behind a stream that is not read any more',
    cell: MARIADB,
    hazard: 'unread',
    shape: has((each) => each.kind === 'unread' && each.isClosed),
    // A deadline would hide the escape without the mutant, too.
    patienceMs: 30_000,
    check: 'surviving-write',
    edits: [
      WITHOUT_CATALOG,
      edit(
        `${SQL}/branch-connection.ts`,
        'async stopStream(): Promise<void> {',
        'async stopStream() { return this.discard();',
      ),
    ],
  },
  {
    name: 'an escape that a lost connection hides',
    cell: MARIADB,
    hazard: 'cut-trigger',
    check: 'surviving-write',
    edits: [edit('src/databases/mysql/branch.ts', 'escapes ?? held.mayHideEscape()', 'escapes ?? false')],
  },
  {
    name: "an escape that a slow rollback reports after the caller's wait",
    cell: MARIADB,
    hazard: 'trigger',
    check: 'surviving-write',
    edits: [
      edit('src/client/commit/finisher.ts', 'await waitAtMost(this.#clock, DEFAULTS.finishWaitMs, all)', ''),
      edit('src/client/transaction-runner.ts', 'rollbacks.length > 0', 'false'),
    ],
  },
  {
    name: 'a write to a foreign table that a read-only vote commits',
    cell: 'pg/no-orm/embedded/on',
    hazard: 'foreign',
    shape: ({ body }) =>
      body.some(({ kind }) => kind === 'doomed') &&
      flatten(body).filter((each) => 'side' in each && each.side === 'a').length === 1,
    check: 'surviving-write',
    edits: [
      edit('src/databases/postgres/branch/branch-sender.ts', "foreignWrites === 'invisible'", 'true'),
      READER_COMMITS_AT_VOTE,
    ],
  },
  {
    name: 'a write to a foreign table that commits in one phase',
    cell: PG,
    hazard: 'foreign',
    check: 'ignored-failure',
    edits: [edit('src/databases/postgres/branch/branch-sender.ts', "foreignWrites === 'refused'", 'false')],
  },
  {
    name: 'a write to a foreign table whose wrapper permits PREPARE',
    cell: 'pg/no-orm/embedded/on',
    hazard: 'foreign',
    check: 'ignored-failure',
    edits: [
      edit(
        'src/databases/postgres/branch/branch-sender.ts',
        "foreignWrites === 'refused'",
        "foreignWrites === 'refused' && !own.at(-1)!.text.startsWith('PREPARE')",
      ),
    ],
  },
  {
    name: 'an abort after a write that a foreign table has committed at once',
    cell: PG,
    hazard: 'eager',
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/branch/foreign-writes.ts', "mayHaveStayed === 'f'", 'true')],
  },
  {
    name: 'an abort after a write through a wrapper that the role may not look up',
    cell: PG,
    hazard: 'eager',
    // Only a transaction with one branch keeps the role until the check.
    shape: ({ body }) =>
      body.some((each) => each.kind === 'sql' && each.sql === RESTRICT) &&
      !flatten(body).some((each) => 'side' in each && each.side === 'b'),
    roundPrograms: 4,
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/branch/foreign-writes.ts', 'ELSE true END', 'ELSE false END')],
  },
  {
    name: 'an abort after a write through a wrapper whose handler ends like that of postgres_fdw',
    cell: PG,
    hazard: 'eager',
    roundPrograms: 4,
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/branch/foreign-writes.ts', '(^|[.])(postgres', '(postgres')],
  },
  {
    name: 'a write to a foreign table that the catalog does not show',
    cell: PG,
    hazard: 'foreign',
    check: 'ignored-failure',
    edits: [
      edit(
        'src/databases/postgres/branch/foreign-writes.ts',
        "locktype = 'relation'",
        'relation IN (SELECT ftrelid FROM pg_foreign_table)',
      ),
    ],
  },
  {
    name: 'a write that names a foreign table which commits at once',
    cell: PG,
    hazard: 'at-once',
    check: 'needless-escape',
    edits: [edit('src/databases/postgres/eager-tables.ts', 'tables.size === 0', 'true')],
  },
  {
    name: 'a rollback that hides an indirect write to a foreign table which commits at once',
    cell: PG,
    hazard: 'at-once',
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/postgres.ts', '&& hasEagerServer', '&& false')],
  },
  {
    name: 'a rollback that hides what a stream has committed at once',
    cell: PG,
    hazard: 'at-once',
    check: 'surviving-write',
    edits: [edit(EAGER_WATCH, 'commands.length === 0', 'false')],
  },
  {
    name: 'a rollback that hides what SET CONSTRAINTS has committed at once',
    cell: PG,
    hazard: 'at-once',
    check: 'surviving-write',
    edits: [edit(EAGER_WATCH, '!FIRES_TRIGGERS.test(text)', 'true')],
  },
  {
    name: 'a failed commit that hides what the last stream has committed at once',
    cell: PG,
    hazard: 'at-once',
    check: 'surviving-write',
    edits: [edit('src/databases/postgres/branch/branch-sender.ts', 'const due = checks', 'const due = undefined')],
  },
  {
    name: 'a write to a foreign table that only the session can resolve',
    cell: PG,
    hazard: 'at-once',
    check: 'surviving-write',
    edits: [edit(EAGER_WATCH, 'table !== undefined', 'false')],
  },
  {
    name: 'a TRUNCATE of which only the first table is checked',
    cell: PG,
    hazard: 'at-once',
    check: 'needless-escape',
    edits: [edit('src/databases/postgres/eager-tables.ts', '(?:^|,)', '^')],
  },
  {
    name: 'a write through dblink',
    cell: PG,
    hazard: 'dblink',
    check: 'surviving-write',
    edits: [edit(QUEUE, 'effects?.remoteCall !== undefined', 'false')],
  },
  {
    name: 'a MyISAM table that USE ?? confuses with an InnoDB table',
    cell: MARIADB,
    hazard: 'namesake',
    check: 'needless-escape',
    edits: [edit('src/databases/mysql/watched-session.ts', 'USE_PLACEHOLDER.test(sql)', 'false')],
  },
  {
    name: 'a MyISAM write with ROW_COUNT() that is sent beside a temporary table',
    cell: MARIADB,
    hazard: 'namesake',
    check: 'needless-escape',
    edits: [
      edit(
        ENGINES,
        '  const run = asRun(runAside, [',
        "  if (status.mayHaveTemporaryTables) return { kind: 'unwritten' }\n  const run = asRun(runAside, [",
      ),
    ],
  },
  {
    name: 'a MyISAM write of a user with column privileges that is sent',
    cell: MARIADB,
    hazard: 'non-transactional',
    check: 'needless-escape',
    edits: [edit(MYSQL_SENDER, 'hiddenKindOf(run, runAside, target)', "{ kind: 'accepted' }")],
  },
  {
    name: 'a MyISAM write with ROW_COUNT() of a user with column privileges that is sent',
    cell: MARIADB,
    hazard: 'non-transactional',
    check: 'needless-escape',
    edits: [edit(ENGINES, 'await hiddenKindOf(run, runAside, target)', "{ kind: 'accepted' }")],
  },
  {
    name: 'a write that is sent after an abort during the lookup of its engine',
    cell: MARIADB,
    hazard: 'lookup',
    roundPrograms: 4,
    check: 'needless-escape',
    edits: [edit(MYSQL_SENDER, 'this.queue.isStopped', 'false')],
  },
  {
    name: 'a saga that runs although its transaction rolls back',
    cell: PG,
    hazard: 'saga',
    roundPrograms: 10,
    check: 'surviving-write',
    edits: [edit('src/workflows/saga/saga-definition.ts', "await assertOutsideTransaction('run', 'begin')", '')],
  },
  {
    name: 'a retry of a saga step that has escaped',
    cell: PG,
    hazard: 'step',
    shape: has((each) => each.kind === 'step' && each.mishap === 'escape'),
    roundPrograms: 1,
    check: 'surviving-write',
    edits: [edit('src/workflows/saga/execution/step-runner.ts', 'escaped !== undefined', 'false')],
  },
  {
    name: 'a retry of a saga step whose call has succeeded without a report',
    cell: 'pg/no-orm/embedded/on',
    hazard: 'step',
    shape: has((each) => each.kind === 'step' && each.mishap === 'unjoined' && each.end === 'return'),
    roundPrograms: 1,
    check: 'surviving-write',
    edits: [
      edit('src/workflows/saga/execution/step-runner.ts', 'hasUnreportedCall(this.#attempts.get(point))', 'false'),
    ],
  },
  {
    name: 'a retry of a saga step whose call has succeeded without a report during the pause',
    cell: 'pg/no-orm/embedded/on',
    hazard: 'step',
    shape: has((each) => each.kind === 'step' && each.mishap === 'late-response' && each.end === 'return'),
    roundPrograms: 1,
    check: 'surviving-write',
    edits: [
      edit(
        'src/workflows/saga/execution/step-runner.ts',
        'if (mayHaveCommitted()) throw new UnreportedCall(undefined)',
        '',
      ),
    ],
  },
  {
    name: "an escape that the callback's own error hides",
    cell: MARIADB,
    hazard: 'trigger',
    shape: ({ body }) => body.at(-1)?.kind === 'throw',
    roundPrograms: 8,
    check: 'surviving-write',
    edits: [edit('src/client/transaction-runner.ts', 'errorOfAttempt(tx, error, outcomes, logger)', 'error')],
  },
  {
    name: 'a retry after an escape',
    cell: MARIADB,
    hazard: 'trigger',
    shape: ({ body }) => body.at(-1)?.kind === 'retry',
    roundPrograms: 8,
    check: 'surviving-write',
    edits: [
      edit('src/client/transaction-runner.ts', '!mayRunAgain(failure)', '!mayRunAgain(failure.cause ?? failure)'),
      edit('src/client/transaction-runner.ts', 'escapesOf(tx).length > 0', 'false'),
    ],
  },
]
