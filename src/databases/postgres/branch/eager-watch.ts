import type { StatementChecks, StatementQueue, Syntax } from '../../sql/index.ts'
import type { Run } from '../driver.ts'
import { lookUpEagerTable } from '../eager-tables.ts'
import { sqlStateOf } from '../errors.ts'
import type { BranchStatements } from './branch-statements.ts'
import { explainForeignCheck, REFUSE_FOREIGN_WRITE } from './foreign-writes.ts'

/** The tags of statements that write nothing. A query after them would take the snapshot, before a `SET TRANSACTION` or a `LOCK`. */
const INERT = /^(?:SET|RESET|SHOW|LOCK|SAVEPOINT|RELEASE|ROLLBACK|NOTIFY|LISTEN|UNLISTEN|null)\b/

/** `SET CONSTRAINTS` fires deferred triggers, and `pg` reports it as SET. */
const FIRES_TRIGGERS = /\bconstraints\b/i

const IN_FAILED_TRANSACTION = '25P02'

/** Refuses a write that names an eager table, and finds others before a rollback or an error releases their locks; see eager-tables.ts. */
export class EagerWatch implements StatementChecks {
  readonly #statements: BranchStatements
  readonly #syntax: Syntax
  readonly #run: Run
  /** A stream has no tags, and the session cannot answer until it ends. So its check precedes whatever is sent next. */
  #isDue = false

  constructor(statements: BranchStatements, syntax: Syntax, run: Run) {
    this.#statements = statements
    this.#syntax = syntax
    this.#run = run
  }

  before(queue: StatementQueue, text?: string): Promise<void> | undefined {
    if (text !== undefined) return this.#admit(queue, text)
    return this.#isDue ? this.#check(queue) : undefined
  }

  after(queue: StatementQueue, commands: readonly string[], text = ''): Promise<void> | undefined {
    this.#isDue = commands.length === 0
    const isInert = commands.every((tag) => INERT.test(tag)) && !FIRES_TRIGGERS.test(text)
    return this.#isDue || isInert ? undefined : this.#check(queue)
  }

  async #admit(queue: StatementQueue, text: string): Promise<void> {
    await this.before(queue)
    if (queue.checkServer() !== undefined || queue.isStopped) return
    const table = await lookUpEagerTable(text, this.#syntax, this.#run).catch((error: unknown) => {
      this.#statements.noteRefusal(error)
      throw error
    })
    if (table !== undefined) queue.checkRemoteCall(`uses the foreign table ${table}`)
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
