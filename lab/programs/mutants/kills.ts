// Faults in stopping a statement of MySQL or MariaDB.
import { edit } from '../../sim/mutants/mutant.ts'
import type { FormOf } from '../scenarios/operations.ts'
import { MARIADB, type ProgramMutant, SQL, scenario, WITHOUT_CATALOG } from './mutant.ts'

const CONNECTION = `${SQL}/branch-connection.ts`
const KILLER = 'src/databases/mysql/killer.ts'
const SENDER = 'src/databases/mysql/statements/statement-sender.ts'
const INTERRUPTING = 'this.interruption = this.#interrupt()'
/** Only its bundle has the entry points of services. */
const FLEET = 'mariadb/mysql2-promise/no-orm/fleet/on'

const slowKill = (form: FormOf<'slow-kill'>, patienceMs = 30_000, cell = MARIADB) => ({
  ...scenario(cell, 'slow-kill', form),
  patienceMs,
})

export const KILL_MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'an escape that a slow answer to KILL QUERY hides',
    ...slowKill('stream'),
    check: 'surviving-write',
    edits: [WITHOUT_CATALOG, edit(KILLER, 'QUERY: END_MS_MAX', 'QUERY: CANCEL_MS_MAX')],
  },
  {
    name: 'an escape that a failed KILL QUERY hides although its statement has ended',
    ...slowKill('reset'),
    check: 'surviving-write',
    edits: [WITHOUT_CATALOG, edit(CONNECTION, 'request === undefined', '(await request) !== true')],
  },
  {
    name: 'an escape that a statement hides by outlasting its first KILL QUERY',
    ...slowKill('missed'),
    check: 'surviving-write',
    edits: [WITHOUT_CATALOG, edit(CONNECTION, 'isAccepted !== true', 'true')],
  },
  {
    name: 'a KILL QUERY that is not repeated after it has missed its statement',
    ...slowKill('missed', 10_000),
    check: 'hang',
    edits: [edit('src/databases/mysql/driver.ts', 'this.#interruption = undefined', 'void 0')],
  },
  {
    name: 'an abort that waits for an unanswered KILL QUERY although its statement has ended',
    ...slowKill('unanswered', 8_000),
    check: 'hang',
    edits: [edit(CONNECTION, 'Promise.race([request, Promise.allSettled([running])])', 'request')],
  },
  {
    name: "a statement's timeout that waits for KILL QUERY",
    ...slowKill('timeout', 5_000),
    check: 'hang',
    edits: [edit(SENDER, INTERRUPTING, 'await this.#interrupt()')],
  },
  {
    name: "a statement that waits for the KILL QUERY of an earlier one's timeout",
    ...slowKill('timeout', 5_000),
    check: 'hang',
    edits: [edit(SENDER, INTERRUPTING, 'this.stream = this.#interrupt().then(() => (this.stream = undefined))')],
  },
  {
    name: "a rollback of a service's work that a KILL QUERY can stop",
    ...slowKill('service', 30_000, FLEET),
    check: 'wrong-answer',
    edits: [edit('src/databases/local/mysql-local.ts', 'await this.held.interruption', '')],
  },
  {
    name: 'a further connection for each KILL that times out behind a slow one',
    ...slowKill('shared', 30_000, FLEET),
    check: 'wrong-answer',
    edits: [edit(KILLER, " && (what === 'QUERY' || waiting.QUERY === 0)", '')],
  },
]
