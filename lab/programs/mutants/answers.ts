// An unclear answer that counts as a definite one, and what a session keeps or loses at the end of its branch.
import { edit } from '../../sim/mutants/mutant.ts'
import { MARIADB, PG, POSTGRES_JS, POSTGRES_JS_FOLDER, type ProgramMutant, SQL, scenario } from './mutant.ts'

const POSTGRES = 'src/databases/postgres'
const STATEMENTS = `${POSTGRES}/branch/branch-statements.ts`
const OUTCOMES = 'src/client/outcomes.ts'
const LOCKS = 'src/databases/mysql/branch-locks.ts'
const MYSQL = 'mysql/mysql2-promise/no-orm/deciding/on'

export const ANSWER_MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'a translated PANIC that counts as a refusal',
    cell: PG,
    hazard: 'network',
    shape: ({ fault }) => fault?.kind === 'panic-reply',
    check: 'surviving-write',
    edits: [
      edit(
        `${POSTGRES}/errors.ts`,
        "(error as { severity?: unknown }).severity === 'ERROR'",
        "!['FATAL', 'PANIC'].includes((error as { severity: string }).severity)",
      ),
    ],
  },
  {
    name: 'an unparsed boolean that counts as an abort row',
    ...scenario(PG, 'unclear', 'native'),
    needs: ['pg-native'],
    check: 'lost-write',
    edits: [
      edit(`${POSTGRES}/pg/driver.ts`, 'client.native === undefined ? rows : rows.map(own)', 'rows'),
      edit(`${SQL}/decisions/sql-decision-tables.ts`, 'this.#flagOf(committed)', 'Number(committed) === 1'),
    ],
  },
  {
    name: 'a missing record that counts as an abort',
    cell: PG,
    hazard: 'inquiry',
    check: 'wrong-answer',
    edits: [edit(OUTCOMES, 'failure !== undefined || !needsProofOfAbort(txid)', 'true')],
  },
  {
    name: 'an outcome() that calls an escaped transaction aborted',
    cell: MARIADB,
    hazard: 'trigger',
    check: 'wrong-answer',
    edits: [edit(OUTCOMES, "case 'escaped':\n        return 'unknown'", "case 'escaped':\n        return 'aborted'")],
  },
  {
    name: 'a span that calls an escaped transaction aborted',
    ...scenario(PG, 'unclear', 'traced'),
    check: 'wrong-answer',
    edits: [edit('src/client/tracing.ts', ' || error instanceof BranchEscapedError', '')],
  },
  {
    name: 'an outcome() that does not bound its search in the only database',
    ...scenario(MARIADB, 'unreachable', 'commit'),
    check: 'wrong-answer',
    edits: [
      edit(
        OUTCOMES,
        'this.#askDatabase(txid, failure.evidence, options.timeoutMs)',
        "failure.evidence().then((found) => (found === 'none' ? 'unknown' : found))",
      ),
    ],
  },
  {
    name: 'a commit that returns before the retry of COMMIT PREPARED',
    ...scenario(PG, 'unclear', 'cut'),
    check: 'wrong-answer',
    edits: [edit('src/client/commit/finisher.ts', 'isCommit && retries.length > 0 && Promise.all(retries)', 'false')],
  },
  {
    name: "a commit that a pool's listener turns into a failure",
    ...scenario(PG, 'unclear', 'listener'),
    check: 'surviving-write',
    edits: [edit(`${SQL}/branch-connection.ts`, "// A pool calls the application's listeners here.", 'throw error //')],
  },
  {
    name: 'a connection that postgres.js 3 gives to a rejected reserve()',
    ...scenario(POSTGRES_JS, 'fatal', 'terminated'),
    check: 'hang',
    edits: [edit(`${POSTGRES_JS_FOLDER}/rejected-reserve.ts`, 'request.reserve = close', '')],
  },
  {
    name: 'a stale error of postgres.js 3 that is recognized only by its code',
    ...scenario(POSTGRES_JS, 'fatal', 'other'),
    check: 'needless-abort',
    edits: [
      edit(`${POSTGRES_JS_FOLDER}/internals.ts`, "'query' in (error as object)", "sqlStateOf(error) === '57P01'"),
    ],
  },
  {
    name: 'an abort under a role that may not call set_config',
    ...scenario(PG, 'session', 'revoked'),
    check: 'needless-abort',
    edits: [
      edit(STATEMENTS, 'if (this.maySetConfig) return [{ text: `${BEFORE', 'return [{ text: `${BEFORE'),
      edit(STATEMENTS, 'if (this.maySetConfig) return [{ text: `${probe', 'return [{ text: `${probe'),
    ],
  },
  {
    name: 'a privilege for set_config that is read only at the start',
    ...scenario(PG, 'session', 'revoked-later'),
    check: 'needless-abort',
    edits: [edit(STATEMENTS, 'this.maySetConfig = false', 'void 0')],
  },
  {
    name: 'a revoked privilege that silently ends the check for foreign writes',
    ...scenario(PG, 'foreign-check', 'revoked'),
    isStrict: false,
    check: 'missing-warning',
    edits: [edit(`${POSTGRES}/postgres.ts`, '?.seesForeignWrites === this.#sawForeignWrites', ' !== undefined')],
  },
  {
    name: 'a temporary table that a second one with ON COMMIT DROP hides',
    ...scenario(PG, 'session', 'temporary'),
    check: 'lost-write',
    edits: [
      edit(`${SQL}/text/statement-effects.ts`, String.raw`(?:(?!\btemp(?:orary)?\s)[\s\S])*`, String.raw`[\s\S]*`),
    ],
  },
  {
    name: 'a lock that MySQL releases after an UPDATE that changes no row',
    ...scenario(MYSQL, 'guard', 'update'),
    check: 'wrong-answer',
    edits: [edit(LOCKS, 'if (this.#server.isMariadb) return !this.#hasWrite', 'return !this.#hasWrite')],
  },
  {
    name: 'a lock that MySQL releases in a branch that begins with INSERT IGNORE',
    ...scenario(MYSQL, 'guard', 'ignore'),
    check: 'wrong-answer',
    edits: [edit(LOCKS, 'this.isMariadb || this.#hidesUndoLog', 'true')],
  },
]
