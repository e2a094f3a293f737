import { toError } from '../../../base/index.ts'
import type { SqlFacts, SqlStatement, StatementQueue } from '../../sql/index.ts'
import { ambientTransaction, BranchEscapedError, classify, INCOMPLETE_ROLLBACK, isRetryable } from '../../sql/index.ts'
import { type MysqlCatalog, UsedNames } from '../catalog.ts'
import { Errno, errnoOf, failsOnlyStatement, isRefusal, isStillRunning } from '../errors.ts'
import { parseInCallerContext } from '../internals.ts'
import { PLAIN_ROLLBACK, READ_STATUS } from '../own-statements.ts'
import type { Run } from '../shapes.ts'
import { HiddenRollbacks } from './hidden-rollbacks.ts'
import { type OkPacket, type SessionStatus, showsTransaction } from './session-status.ts'
import { watchInfile } from './statement-arguments.ts'
import { isPlain } from './statement-text.ts'

/** The key under which a lent connection has its sender. Two copies of this package share it. */
export const SENDER = Symbol.for('concordat.mysqlSender.1')

interface Parts {
  readonly queue: StatementQueue
  readonly status: SessionStatus
  readonly catalog: MysqlCatalog
  /** Sends one of Concordat's statements. */
  readonly run: Run
  /** The same for a statement without rows. */
  readonly runForPackets: (sql: string) => Promise<readonly OkPacket[]>
  /** The same in another connection. */
  readonly runAside: Run
  /** Calls the driver for the application. */
  readonly pass: (method: string, args: readonly unknown[]) => unknown
  /** Stops the running statement. @returns whether the server has accepted that */
  readonly interrupt: () => Promise<boolean>
}

/**
 * Checks each statement of the application in its turn, before it is sent and after its answer. P10:
 *
 * 1. A statement that leads to a write to a non-transactional table is refused. A write that a rollback reports is an escape.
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
  readonly #names: UsedNames
  /** Set when the server has rolled the transaction back by itself. */
  #rollback: { readonly cause: Error; isIncomplete: boolean } | undefined
  #hasRolledBack = false

  constructor(parts: Parts) {
    this.#parts = parts
    this.queue = parts.queue
    this.#names = new UsedNames(parts.catalog, parts.status, parts.runAside)
  }

  pass(method: string, args: readonly unknown[]): unknown {
    const command = this.#parts.pass(method, watchInfile(args, this.queue))
    if (ambientTransaction() !== undefined) parseInCallerContext(command)
    return command
  }

  classify(sql = ''): SqlFacts {
    return classify(sql, this.#parts.status.syntax)
  }

  /** Rejects if the SQL must not be sent. */
  admit(facts: SqlFacts): Promise<void> | undefined {
    if (this.stream !== undefined) return this.stream.then(() => this.admit(facts))
    const obstacle = this.queue.work.escapedBy ?? this.#rollback?.cause
    if (obstacle !== undefined) return Promise.reject(obstacle)
    const waiting = this.#names.admit(facts, this.queue)
    if (waiting !== undefined) return waiting.then(() => this.admit(facts))
    this.hiddenRollbacks ??= HiddenRollbacks.before(facts.statements, this.#parts.run)
    return undefined
  }

  succeeded(statements: readonly SqlStatement[], packets: readonly OkPacket[]): Promise<void> | undefined {
    for (const packet of packets) this.#parts.status.answered(packet)
    if (!packets.every(showsTransaction)) return this.#leftSilently()
    if (!packets.some(hasWarnings) || !statements.some(({ verb }) => verb === 'rollback')) return undefined
    return this.#checkSavepointRollback(statements.length > 1)
  }

  /** An error has no status flags, so the server is asked for them. @throws `error` */
  async failed(statements: readonly SqlStatement[], error: unknown): Promise<never> {
    if (isStillRunning(error)) {
      this.stop(error)
      this.interruption = this.#interrupt()
    }
    // It may be created next.
    if (errnoOf(error) === Errno.noSuchTable) this.#parts.catalog.expire()
    const cannotCommit = statements.every(({ code }) => isPlain(code))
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
      return this.#names.mayHaveEscaped(this.#parts.run).catch(() => true)
    }
    return !(await this.#wroteOnlyTemporary())
  }

  /** Whether the loss of the session may hide an escape. It asks in another connection. @throws if that fails too */
  async mayHideEscape(): Promise<boolean> {
    return !this.#hasRolledBack && this.#names.mayHaveEscaped(this.#parts.runAside)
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

  #wroteOnlyTemporary(): Promise<boolean> {
    return this.#names.wroteOnlyTemporary(this.#parts.run).catch(() => false)
  }

  #reportIncomplete(): void {
    const { gid, resource, work } = this.queue
    this.#parts.catalog.expire()
    work.escape(new BranchEscapedError(gid, { resource, advice: INCOMPLETE_ROLLBACK, cause: work.poisonedBy }))
  }
}

function hasWarnings({ warningStatus }: OkPacket): boolean {
  return warningStatus > 0
}
