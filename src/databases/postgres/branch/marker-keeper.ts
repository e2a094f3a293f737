import { classify, type StatementChecks, type StatementQueue, type Syntax } from '../../sql/index.ts'
import type { Run } from '../driver.ts'

/** `RESET ALL` clears a branch's marker, which would look like an escape. This checks the marker before it, and sets it again afterwards. */
export class MarkerKeeper implements StatementChecks {
  readonly #markSql: string
  readonly #syntax: Syntax
  readonly #run: Run
  readonly #others: StatementChecks | undefined

  /** @param markSql sets the marker, and any other settings that the transaction needs */
  constructor(markSql: string, syntax: Syntax, run: Run, others?: StatementChecks) {
    this.#markSql = markSql
    this.#syntax = syntax
    this.#run = run
    this.#others = others
  }

  before(queue: StatementQueue, text?: string): Promise<void> | undefined {
    const others = this.#others?.before(queue, text)
    return this.#resets(text) ? Promise.resolve(others).then(() => this.#check(queue)) : others
  }

  after(queue: StatementQueue, commands: readonly string[], text: string | undefined): Promise<void> | undefined {
    if (!this.#resets(text)) return this.#others?.after(queue, commands, text)
    return this.#run(this.#markSql).then(() => this.#others?.after(queue, commands, text))
  }

  #resets(text = ''): boolean {
    return classify(text, this.#syntax).statements.some(({ code }) => /^reset all$/i.test(code))
  }

  /** In a failed transaction, the application's statement reports the error or rolls back to a savepoint. */
  async #check(queue: StatementQueue): Promise<void> {
    const shown = await this.#run('SHOW concordat.branch').catch(() => undefined)
    if (shown !== undefined && Object.values(shown.rows[0] ?? {})[0] !== queue.gid) queue.escape()
  }
}
