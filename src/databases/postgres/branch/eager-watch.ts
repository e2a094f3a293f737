import type { SqlFacts, StatementChecks, StatementQueue } from '../../sql/index.ts'
import { classify, describeWrite, follow, refuse, usesIn } from '../../sql/index.ts'
import type { Run } from '../driver.ts'
import { sqlStateOf } from '../errors.ts'
import type { BranchStatements } from './branch-statements.ts'
import { explainForeignCheck, REFUSE_FOREIGN_WRITE } from './foreign-writes.ts'

/** These write nothing. A query after them would take the snapshot, before a `SET TRANSACTION` or a `LOCK`. */
const INERT = /^(?:set(?! constraints)|reset|show|lock|savepoint|release|rollback|notify|listen|unlisten)\b/i

/** No query can precede these: they may end a failure, or have to run before the snapshot that it takes. */
const BARRIER = /^(?:rollback|lock|set (?:local |session )?transaction)/i
/** The settings that may change the search path. A computed name may be any. */
const PATH_SETTINGS: ReadonlySet<string | undefined> = new Set(['search_path', 'role', 'all', undefined])

const SEARCH_PATH = 'SELECT unnest(current_schemas(true))::text AS name'
const IN_FAILED_TRANSACTION = '25P02'

/**
 * For a database with an eager server; see catalog.ts. P10: no rollback undoes a write there, and the lock that shows it is gone after an
 * error. So a statement that leads to a foreign table is refused, and after any other one the branch looks for the lock.
 */
export class EagerWatch implements StatementChecks {
  readonly #statements: BranchStatements
  readonly #run: Run
  /** A stream has no tags, and the session cannot answer until it ends. So its check precedes whatever is sent next. */
  #isDue = false

  constructor(statements: BranchStatements, run: Run) {
    this.#statements = statements
    this.#run = run
  }

  before(queue: StatementQueue, text?: string): Promise<void> | undefined {
    if (text !== undefined) return this.#admit(queue, classify(text, this.#statements.catalog.syntax))
    return this.#isDue ? this.#check(queue) : undefined
  }

  after(queue: StatementQueue, commands: readonly string[], text: string | undefined): Promise<void> | undefined {
    this.#isDue = commands.length === 0
    const { statements } = classify(text ?? 'unknown', this.#statements.catalog.syntax)
    return this.#isDue || statements.every(({ code }) => INERT.test(code)) ? undefined : this.#check(queue)
  }

  async #admit(queue: StatementQueue, { executed, sessionUses }: SqlFacts): Promise<void> {
    await this.before(queue)
    if (queue.checkServer() !== undefined || queue.isStopped) return
    const { catalog } = this.#statements
    const uses = executed.flatMap((statement) => usesIn(statement, undefined, catalog.survey))
    const reach = (path?: readonly string[]) => follow(uses, () => catalog.survey, path)
    const mayAsk = !executed.some(({ code }) => BARRIER.test(code))
    const { unknown } = reach()
    if (mayAsk && unknown.length > 0) await catalog.seek(this.#run, unknown)
    let { irreversible } = reach()
    // A local table may have the name of a foreign one in another schema.
    const keepsPath = !sessionUses.some(({ settings }) => settings.some(({ name }) => PATH_SETTINGS.has(name)))
    if (irreversible !== undefined && mayAsk && keepsPath)
      irreversible = reach((await this.#run(SEARCH_PATH)).rows.map(({ name }) => String(name))).irreversible
    if (irreversible === undefined) return
    catalog.survey.expire()
    const advice = 'Make that server a participant, or send the statement in outside(() => …).'
    throw refuse(`${describeWrite(queue.resource, irreversible)}, whose server would commit separately. ${advice}`)
  }

  async #check(queue: StatementQueue): Promise<void> {
    this.#isDue = false
    try {
      await this.#run(REFUSE_FOREIGN_WRITE.text)
    } catch (error) {
      this.#statements.noteRefusal(error)
      // The stream has failed, and the next statement may be the rollback to a savepoint.
      if (sqlStateOf(error) !== IN_FAILED_TRANSACTION) throw explainForeignCheck(queue, error) ?? error
    }
  }
}
