import { toError } from '../../../base/index.ts'
import { refuse, type SqlStatement, type StatementQueue } from '../../sql/index.ts'
import type { Run } from '../shapes.ts'
import { isPlain, READS_LAST_RESULT } from './statement-text.ts'

/** A prepared statement may be a CALL, and in MariaDB one may follow a prefix or a condition. */
const MAY_CALL = /\b(?:call|execute)\b/i

/**
 * P10: XA refuses a procedure's ROLLBACK and TRUNCATE. If a handler hides that error, the CALL succeeds with the writes that it meant to undo. Only the
 * session's counter shows the attempt. It is compared at the end of the branch, because reading it would replace the CALL's warnings and
 * its FOUND_ROWS().
 */
export class HiddenRollbacks {
  readonly #run: Run
  readonly #before: Promise<unknown>

  private constructor(run: Run) {
    this.#run = run
    this.#before = this.#count()
    // `find` reports the error, unless the branch aborts anyway.
    this.#before.catch(() => {})
  }

  /** Call it just before the driver gets the statements. It keeps the order, so the counter is read first. */
  static before(statements: readonly SqlStatement[], run: Run): HiddenRollbacks | undefined {
    return statements.some(mayCall) ? new HiddenRollbacks(run) : undefined
  }

  /** @returns why the branch must not commit. Never rejects */
  async find({ work }: StatementQueue): Promise<Error | undefined> {
    try {
      if ((await this.#before) === (await this.#count())) return undefined
    } catch (error) {
      return toError(error)
    }
    return refuse(
      'a procedure tried to ROLLBACK or TRUNCATE, which an XA transaction does not allow; use SIGNAL, a savepoint or DELETE in the procedure',
      { abortWith: (refusal) => work.poison(refusal) },
    )
  }

  async #count(): Promise<unknown> {
    const rows = await this.#run("SHOW SESSION STATUS WHERE Variable_name IN ('Com_rollback', 'Com_truncate')")
    return rows.map(({ Value }) => Value).join()
  }
}

/** Reading the counter would replace the ROW_COUNT() that an EXECUTE passes on. */
function mayCall({ verb, code }: SqlStatement): boolean {
  return verb === 'call' || (!isPlain(code) && MAY_CALL.test(code) && !READS_LAST_RESULT.test(code))
}
