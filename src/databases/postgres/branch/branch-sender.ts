import { assert, type Gid } from '../../../base/index.ts'
import type { CompleteKeyRow, KeyRow, Reservation, StatementChecks, StatementQueue } from '../../sql/index.ts'
import { asOneString, type DriverSession, type OwnStatement, type PostgresResult } from '../driver.ts'
import { reserveKey, resultStatement } from '../keys.ts'
import type { PostgresOrderedBranch } from '../ordering/ordered-branch.ts'
import { type BranchStatements, IDENTIFY, IDENTIFY_READER } from './branch-statements.ts'
import type { Opening } from './opening.ts'

export interface SenderParts {
  readonly statements: BranchStatements
  readonly gid: Gid
  readonly access: { readonly resource: string }
  readonly queue: StatementQueue
  readonly checks?: StatementChecks | undefined
  /** Undefined if the transaction has begun already. */
  readonly opening: Opening | undefined
  readonly ordered?: PostgresOrderedBranch | undefined
  /** What `ending` does about writes to foreign tables. `invisible`: a privilege was missing when the branch began. */
  readonly foreignWrites: 'refused' | 'allowed' | 'invisible'
}

/** What `IDENTIFY` selects. */
interface Identity {
  readonly xid: string | undefined
  readonly isOurs: boolean
}

/**
 * Sends Concordat's own statements in a branch. P10: they must run in the transaction that the branch began. With an `Opening`, the
 * pipeline sees whether that has ended. Otherwise the statements compare the session's marker.
 */
export class BranchSender {
  /** The name under which the branch is prepared. */
  gid: Gid
  /** The gid with which the branch began (see `openingSql`), or nothing if it needs no marker. */
  readonly marker: Gid | ''
  readonly #parts: SenderParts
  /** After `working`, an end of the transaction may be Concordat's own. */
  #phase: 'working' | 'ending' = 'working'
  /** Stores the result of the branch's idempotency key. */
  #result: OwnStatement | undefined

  constructor(parts: SenderParts) {
    this.#parts = parts
    this.gid = parts.gid
    this.marker = parts.opening === undefined ? parts.gid : ''
  }

  get hasBegun(): boolean {
    return this.#parts.opening?.isSent !== false
  }

  /** Whether `ending` adds any write. */
  get hasOwnWrites(): boolean {
    return this.#result !== undefined || this.#parts.ordered !== undefined
  }

  reserveKey(held: DriverSession<unknown>, table: string, row: KeyRow): Promise<Reservation> {
    // A deferred BEGIN may be in flight, and shares the Sync.
    const pipeline = this.#parts.opening && held.pipeline
    return reserveKey((statements) => pipeline?.run(statements) ?? this.send(held, statements), table, row)
  }

  storeResult(table: string, row: CompleteKeyRow): void {
    this.#result = resultStatement(this.marker, table, row)
  }

  beginEnding(): void {
    this.#phase = 'ending'
  }

  /** The first round trip after the application's last statement also stores the result, orders the commit, and looks for foreign writes. */
  ending(own: readonly OwnStatement[]): readonly OwnStatement[] {
    const { statements, foreignWrites } = this.#parts
    const ending = this.#withOwnWrites(own)
    return foreignWrites === 'refused' ? statements.withForeignCheck(ending) : ending
  }

  #withOwnWrites(statements: readonly OwnStatement[]): readonly OwnStatement[] {
    if (!this.hasOwnWrites) return statements
    const ordering = this.#parts.ordered?.statements(this.marker) ?? []
    const writes = this.#result === undefined ? ordering : [this.#result, ...ordering]
    return this.#parts.statements.withWrites(statements, writes)
  }

  /** Calls `work` when the server has answered all statements of the application, unless one of them has ended the transaction. */
  inTransaction<T>(
    held: DriverSession<unknown>,
    work: () => Promise<T>,
    escaped: (cause: Error) => Promise<T>,
  ): Promise<T> {
    const { queue, opening, checks } = this.#parts
    const due = checks?.before(queue)?.catch((error: unknown) => queue.work.poison(error))
    if (due !== undefined) return due.then(() => this.inTransaction(held, work, escaped))
    const proceed = (): Promise<T> => {
      const cause = queue.checkServer()
      this.beginEnding()
      return cause === undefined ? work() : escaped(cause)
    }
    if (opening === undefined || opening.isIntact) return proceed()
    return opening.isSent ? held.run('SELECT').then(proceed) : Promise.resolve(opening.send(proceed))
  }

  send(held: DriverSession<unknown>, statements: readonly OwnStatement[]): Promise<PostgresResult> {
    const pipeline = this.#parts.statements.profile.hasServerSessionId ? held.pipeline : undefined
    return this.watched(pipeline?.isIdle === true ? pipeline.run(statements) : held.run(asOneString(statements)))
  }

  /** Lets an ordered branch see a failure. */
  watched(reply: Promise<PostgresResult>): Promise<PostgresResult> {
    const { ordered } = this.#parts
    return ordered === undefined ? reply : reply.catch(ordered.failed)
  }

  identify({ rows: [row] }: PostgresResult): Identity {
    // Without its row, a branch that has written would count as read-only.
    assert(row !== undefined, 'the SELECT that identifies a branch has a row')
    const { xid, branch } = row
    return {
      xid: typeof xid === 'string' ? xid : undefined,
      isOurs: this.marker === '' || branch === this.marker,
    }
  }

  /** Identifies a branch that has sent only SELECTs. It has an xid if they have written, also to a foreign table. */
  async identifyReader(held: DriverSession<unknown>): Promise<Identity> {
    const { statements, foreignWrites } = this.#parts
    try {
      return this.identify(await this.send(held, [foreignWrites === 'invisible' ? IDENTIFY : IDENTIFY_READER]))
    } catch (error) {
      statements.noteRefusal(error)
      throw error
    }
  }

  async rollBack(held: DriverSession<unknown>): Promise<void> {
    const { queue, checks } = this.#parts
    if (this.#phase === 'working') queue.checkServer()
    // The queue keeps an escape, and other errors no longer matter.
    if (this.#phase === 'working' && checks !== undefined) await checks.before(queue)?.catch(() => {})
    if (held.lost === undefined && this.hasBegun) await held.run('ROLLBACK')
  }
}
