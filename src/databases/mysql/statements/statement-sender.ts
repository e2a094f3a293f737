import { toError } from '../../../base/index.ts'
import {
  ambientTransaction,
  BranchEndedError,
  BranchEscapedError,
  classify,
  INCOMPLETE_ROLLBACK,
  isRetryable,
  type StatementQueue,
  UnsafeCallError,
  warnOnce,
} from '../../sql/index.ts'
import { Errno, errnoOf, failsOnlyStatement, isRefusal, isStillRunning } from '../errors.ts'
import { parseInCallerContext } from '../internals.ts'
import { PLAIN_ROLLBACK, READ_STATUS } from '../own-statements.ts'
import type { Run } from '../shapes.ts'
import { HiddenRollbacks } from './hidden-rollbacks.ts'
import { type History, mayHaveWrittenPermanent, mayWritePermanent, wroteOnlyTemporary } from './indirect-writes.ts'
import { type OkPacket, type SessionStatus, showsTransaction } from './session-status.ts'
import type { RunAside } from './side-connection.ts'
import { watchInfile } from './statement-arguments.ts'
import { isPlain, READS_LAST_RESULT } from './statement-text.ts'
import { hiddenKindOf, kindAside, kindOf, type TableEngines, type TableKind } from './table-engines.ts'
import { type Target, writtenTablesOfString } from './written-tables.ts'

/** The key under which a lent connection has its sender. Two copies of this package share it. */
export const SENDER = Symbol.for('concordat.mysqlSender.1')

const ROLLBACK = /^rollback\b/i

/** How much SQL a transaction keeps for `wroteOnlyTemporary`. */
const HISTORY_CHARACTERS_MAX = 4_000_000

/** Where the engine of a table is looked up. */
type LookupPlace = 'session' | 'aside'

const ADVICE_FOR_HIDDEN: Readonly<Record<LookupPlace, string>> = {
  session: 'Allow the user to run SHOW CREATE TABLE on it, or to open a connection outside of its pool.',
  aside: 'Select ROW_COUNT() or the like in a query of its own, and pass its value to the write.',
}

interface Parts {
  readonly queue: StatementQueue
  readonly status: SessionStatus
  readonly engines: TableEngines
  /** Sends one of Concordat's statements. */
  readonly run: Run
  /** The same for a statement without rows. */
  readonly runForPackets: (sql: string) => Promise<readonly OkPacket[]>
  readonly runAside: RunAside
  /** Calls the driver for the application. */
  readonly pass: (method: string, args: readonly unknown[]) => unknown
  /** Stops the running statement. @returns whether the server has accepted that */
  readonly interrupt: () => Promise<boolean>
}

/**
 * Checks each statement of the application in its turn, before it is sent and after its answer. P10:
 *
 * 1. A write that names a non-transactional table is refused. One that a rollback reports is an escape.
 * 2. After the server has left the transaction, nothing is sent. That is an escape, unless there is evidence of a rollback.
 * 3. A lost session's rollback reports nothing, so the catalog must show whether its statements can have escaped.
 *
 * The checks return a promise only if they must wait for the server.
 */
export class StatementSender {
  readonly queue: StatementQueue
  /** A statement that still runs after its turn. It never rejects. */
  stream: Promise<void> | undefined
  /** The request to stop a statement whose own timeout is over, until it is answered. Only the rollback waits for it. */
  interruption: Promise<void> | undefined
  /** Undefined until the first CALL. */
  hiddenRollbacks: HiddenRollbacks | undefined
  readonly #parts: Parts
  readonly #history: string[] = []
  #characters = 0
  #temporary: Set<string> | undefined
  /** Set when the server has rolled the transaction back by itself. */
  #rollback: { readonly cause: Error; isIncomplete: boolean } | undefined
  #hasRolledBack = false

  constructor(parts: Parts) {
    this.#parts = parts
    this.queue = parts.queue
  }

  pass(method: string, args: readonly unknown[]): unknown {
    const command = this.#parts.pass(method, watchInfile(args, this.queue))
    if (ambientTransaction() !== undefined) parseInCallerContext(command)
    return command
  }

  split(sql: string | undefined): readonly string[] {
    return classify(sql ?? '', this.#parts.status.syntax).statements.map((each) => each.sql)
  }

  /** @throws why the statements must not be sent */
  admit(statements: readonly string[]): Promise<void> | undefined {
    if (this.stream !== undefined) return this.stream.then(() => this.admit(statements))
    const obstacle = this.queue.work.escapedBy ?? this.#rollback?.cause
    if (obstacle !== undefined) return Promise.reject(obstacle)
    const targets = writtenTablesOfString(statements)
    if (targets.every((target) => this.#isKnown(target))) return void this.#record(statements)
    const place = READS_LAST_RESULT.test(statements[0]!) ? 'aside' : 'session'
    return this.#assertTransactional(targets, place).then(() => this.#record(statements))
  }

  succeeded(statements: readonly string[], packets: readonly OkPacket[]): Promise<void> | undefined {
    for (const packet of packets) this.#parts.status.answered(packet)
    if (!packets.every(showsTransaction)) return this.#leftSilently()
    if (!packets.some(hasWarnings) || !statements.some((statement) => ROLLBACK.test(statement))) return undefined
    return this.#checkSavepointRollback(statements.length > 1)
  }

  /** An error has no status flags, so the server is asked for them. @throws `error` */
  async failed(statements: readonly string[], error: unknown): Promise<never> {
    if (isStillRunning(error)) {
      this.stop(error)
      this.interruption = this.#interrupt()
    }
    const cannotCommit = statements.every(isPlain)
    if (errnoOf(error) === undefined || (cannotCommit && failsOnlyStatement(error))) throw error
    const { run, status } = this.#parts
    try {
      const isIncomplete = (await this.#warnings()).includes(Errno.incompleteRollback)
      await run(READ_STATUS)
      if (status.isInTransaction !== true) {
        if (cannotCommit || isRetryable(error) || (await this.#isRollbackOnly())) this.stop(error, isIncomplete)
        else this.queue.escape()
      }
    } catch {
      this.stop(error)
    }
    throw error
  }

  /** The transaction may be gone, so it can only abort. */
  stop(error: unknown, isIncomplete = false): void {
    this.#rollback ??= { cause: toError(error), isIncomplete }
  }

  /** Call it after Concordat's own rollback. */
  async rolledBack(packets: readonly OkPacket[]): Promise<void> {
    if (this.#rollback?.isIncomplete || (packets.some(hasWarnings) && (await this.#mayBeIncomplete())))
      await this.#explainIncomplete()
    if (this.#rollback !== undefined) this.#rollback.isIncomplete = false
    this.#hasRolledBack = true
  }

  /** Whether a rollback would report an escape. Call it in a turn of the queue. @throws if the session is lost */
  async escapesOnAbort(): Promise<boolean> {
    await this.stream
    await this.interruption
    try {
      if (!(await this.#hasIrreversibleWrite())) return false
    } catch (error) {
      if (!isRefusal(error)) throw error
      // MariaDB refuses savepoints after any use of an Aria table, even a read.
      const history = this.#wholeHistory
      return history === undefined || mayWritePermanent(this.#parts.run, history).catch(() => true)
    }
    return !(await this.#wroteOnlyTemporary())
  }

  /** Whether the loss of the session may hide an escape. It asks in another connection. @throws if that fails too */
  async mayHideEscape(): Promise<boolean> {
    if (this.#hasRolledBack) return false
    const { runAside, status } = this.#parts
    const facts = { isStrict: this.queue.isStrict, hasPoolDatabase: status.useStatement === '' }
    return mayHaveWrittenPermanent(runAside, this.#wholeHistory, facts)
  }

  /** Call it when the session is closed, and can explain nothing any more. */
  closed(): void {
    if (this.#rollback?.isIncomplete) this.#reportIncomplete()
  }

  async #interrupt(): Promise<void> {
    // If the statement can't be stopped, the rollback may find it still running.
    if (!(await this.#parts.interrupt())) this.queue.work.hasStreamed = true
    this.interruption = undefined
  }

  get #hasLostHistory(): boolean {
    return this.#characters > HISTORY_CHARACTERS_MAX
  }

  get #wholeHistory(): History | undefined {
    return this.#hasLostHistory ? undefined : { statements: this.#history, harmless: this.#temporary ?? new Set() }
  }

  #isKnown({ table }: Target): boolean {
    return this.#parts.engines.isTrusted(this.#keyOf(table)) || this.#temporary?.has(table) === true
  }

  #keyOf(table: string): string {
    return `${this.#parts.status.useStatement};${table}`
  }

  async #assertTransactional(targets: readonly Target[], place: LookupPlace): Promise<void> {
    for (const target of targets) {
      if (this.#isKnown(target)) continue
      const { table } = target
      const found = await this.#kindOf(target, place)
      if (found.kind === 'accepted') this.#parts.engines.trust(this.#keyOf(table))
      if (found.kind === 'temporary') this.#temporary = new Set(this.#temporary).add(table)
      if (found.kind !== 'nonTransactional') continue
      throw new UnsafeCallError(
        `the table ${table} in "${this.queue.resource}" uses the engine ${found.engine}, which cannot roll back a write. ` +
          `Run "ALTER TABLE ${table} ENGINE = InnoDB", or write to it in outside(() => …).`,
      )
    }
  }

  #lookUp(target: Target, place: LookupPlace): Promise<TableKind> {
    const { run, runAside, status } = this.#parts
    if (place === 'aside') return kindAside(runAside, status, target)
    return kindOf(run, target)
      .then((shown) => (shown.kind === 'hidden' ? hiddenKindOf(run, runAside, target) : shown))
      .catch((error: unknown) => this.failed([], error))
  }

  async #kindOf(target: Target, place: LookupPlace): Promise<TableKind> {
    const found = await this.#lookUp(target, place)
    if (this.queue.isStopped) throw new BranchEndedError(this.queue.gid)
    if (found.kind !== 'hidden') return found
    const message =
      `the engine of ${target.table} in "${this.queue.resource}" is unknown, so a rollback might not undo a write. ` +
      ADVICE_FOR_HIDDEN[place]
    if (ambientTransaction()?.isStrict === true) throw new UnsafeCallError(message, { cause: found.cause })
    warnOnce(message)
    return found
  }

  #record(statements: readonly string[]): void {
    this.hiddenRollbacks ??= HiddenRollbacks.before(statements, this.#parts.run)
    for (const statement of statements) {
      this.#characters += statement.length
      if (!this.#hasLostHistory) this.#history.push(statement)
      // The name may now be that of a permanent table.
      if (this.#temporary !== undefined && /^drop\b/i.test(statement)) this.#temporary = undefined
    }
  }

  /** A routine has ended the transaction, or its handler has hidden a deadlock. */
  async #leftSilently(): Promise<never> {
    if (!(await this.#isRollbackOnly())) throw this.queue.escape()
    const error = new Error(
      `database "${this.queue.resource}" rolled the transaction back, and a routine hid the error`,
    )
    this.stop(error)
    throw error
  }

  /** The server refuses ROLLBACK while an XA transaction exists, so nothing has committed that one. */
  async #isRollbackOnly(): Promise<boolean> {
    const { run, status } = this.#parts
    if (status.isInTransaction !== false) return false
    return run(PLAIN_ROLLBACK).then(
      () => false,
      (error: unknown) => errnoOf(error) === Errno.wrongState,
    )
  }

  /** @param isInString a later statement may have replaced the warnings */
  async #checkSavepointRollback(isInString: boolean): Promise<void> {
    if (await (isInString ? this.#hasIrreversibleWrite() : this.#mayBeIncomplete())) await this.#explainIncomplete()
  }

  /** Any rollback warns of every earlier write to a non-transactional table, even a rollback that undoes nothing. */
  async #hasIrreversibleWrite(): Promise<boolean> {
    await this.#parts.run('SAVEPOINT concordat_check')
    const packets = await this.#parts.runForPackets('ROLLBACK TO SAVEPOINT concordat_check')
    return packets.some(hasWarnings) && this.#mayBeIncomplete()
  }

  /** After a rollback with a warning. The list is empty if `max_error_count` is 0. */
  async #mayBeIncomplete(): Promise<boolean> {
    const codes = await this.#warnings().catch((): readonly number[] => [])
    return codes.length === 0 || codes.includes(Errno.incompleteRollback)
  }

  async #warnings(): Promise<readonly number[]> {
    return (await this.#parts.run('SHOW WARNINGS LIMIT 65535')).map(({ Code }) => Number(Code))
  }

  async #explainIncomplete(): Promise<void> {
    if (this.queue.work.escapedBy === undefined && !(await this.#wroteOnlyTemporary())) this.#reportIncomplete()
  }

  async #wroteOnlyTemporary(): Promise<boolean> {
    const { run, status } = this.#parts
    const history = this.#wholeHistory
    const hasTemporary = status.mayHaveTemporaryTables || this.#temporary !== undefined
    return history !== undefined && wroteOnlyTemporary(run, history, hasTemporary).catch(() => false)
  }

  #reportIncomplete(): void {
    const { gid, resource, work } = this.queue
    this.#parts.engines.forget()
    work.escape(new BranchEscapedError(gid, { resource, advice: INCOMPLETE_ROLLBACK, cause: work.poisonedBy }))
  }
}

function hasWarnings({ warningStatus }: OkPacket): boolean {
  return warningStatus > 0
}
