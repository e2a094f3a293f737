import { assert, unreachable } from '../../../base/index.ts'
import type { CommitRow, DeferredCommitRow, InsertResult, RefusedInsert } from '../../sql/index.ts'
import { BranchAbortedError, BranchOutcomeUnknownError, withCrashPoints } from '../../sql/index.ts'
import { refusedCommitRow } from '../decisions.ts'
import type { DriverSession, PostgresResult } from '../driver.ts'
import { isRefusal, sqlStateOf } from '../errors.ts'
import { confirmWait } from '../standby-wait.ts'
import type { BranchSender, SenderParts } from './branch-sender.ts'
import { explainForeignCheck } from './foreign-writes.ts'

interface DeferredRow {
  readonly kind: 'deferred'
  readonly table: string
  readonly row: CommitRow
  refusal: RefusedInsert | undefined
}

/** The commit row of a deciding branch. `sync` is the probe of the session; see standby-wait.ts. */
type RowState = { readonly kind: 'none' } | { readonly kind: 'inserted'; readonly sync: unknown } | DeferredRow

/** Ends a branch with a plain COMMIT: a transaction's only branch, or the deciding one with its commit row. See `BranchSteps`. */
export class OnePhase {
  readonly #parts: SenderParts
  readonly #sender: BranchSender
  #row: RowState = { kind: 'none' }

  constructor(parts: SenderParts, sender: BranchSender) {
    this.#parts = parts
    this.#sender = sender
  }

  insertRow(held: DriverSession<unknown>, table: string, row: CommitRow): Promise<InsertResult> {
    const { statements, queue } = this.#parts
    const sender = this.#sender
    const insertion = statements.insertCommitRow(sender.marker, table, row, statements.probes.isDue(held))
    const inserted = ({ rows: [first] }: PostgresResult): InsertResult => {
      if (first?.ours !== true) throw queue.escape()
      this.#row = { kind: 'inserted', sync: statements.probes.note(first) }
      return 'inserted'
    }
    const refused = (error: unknown): InsertResult => {
      statements.noteRefusal(error)
      const explained = explainForeignCheck(queue, error)
      if (explained !== undefined) throw explained
      return refusedCommitRow(table, error)
    }
    const insert = () => sender.send(held, sender.ending(insertion)).then(inserted, refused)
    return sender.inTransaction(held, insert, (cause) => Promise.reject(cause))
  }

  /** Only the pipeline can know without asking that the transaction is still ours, and skips the COMMIT if the insert fails. */
  deferRow(table: string, row: CommitRow): DeferredCommitRow | undefined {
    assert(this.#row.kind !== 'inserted', 'a branch has one commit row')
    const { opening } = this.#parts
    if (opening?.isPipelined !== true || !opening.isIntact) return undefined
    this.#sender.beginEnding()
    this.#row = { kind: 'deferred', table, row, refusal: undefined }
    return this.#row
  }

  commit(held: DriverSession<unknown>): Promise<Error | undefined> {
    const row = this.#row
    switch (row.kind) {
      case 'none':
        return this.#sender.hasBegun ? this.#commitAlone(held) : Promise.resolve(undefined)
      case 'inserted':
        return this.#commitAfterRow(held, row.sync)
      case 'deferred':
        return this.#commitWithRow(held, row)
      default:
        return unreachable(row)
    }
  }

  #commitAlone(held: DriverSession<unknown>): Promise<Error | undefined> {
    const { statements, queue } = this.#parts
    const sender = this.#sender
    const { cancelledWaits } = held
    const identifies = sender.marker !== ''
    const send = () => sender.send(held, sender.ending(statements.commit(identifies, statements.probes.isDue(held))))
    const escaped = (): Error => new BranchOutcomeUnknownError(sender.gid, { cause: queue.escape() })
    const commit = () =>
      this.#withCrashPoints(send).then(
        (reply) =>
          identifies && !sender.identify(reply).isOurs ? escaped() : this.#committed(held, cancelledWaits, reply),
        (error: unknown) => this.#failed(error),
      )
    return sender.inTransaction(held, commit, () => held.run('ROLLBACK').then(escaped))
  }

  #commitAfterRow(held: DriverSession<unknown>, sync: unknown): Promise<Error | undefined> {
    const { cancelledWaits } = held
    return this.#withCrashPoints(() => this.#sender.watched(held.run('COMMIT'))).then(
      (reply) => this.#committed(held, cancelledWaits, reply, sync),
      (error: unknown) => this.#failed(error),
    )
  }

  #commitWithRow(held: DriverSession<unknown>, deferred: DeferredRow): Promise<Error | undefined> {
    const { statements, opening } = this.#parts
    const sender = this.#sender
    const { pipeline, cancelledWaits } = held
    // The connection is closing.
    if (pipeline === undefined || opening?.isIntact !== true) return Promise.reject(new BranchAbortedError(sender.gid))
    const { table, row } = deferred
    const commit = statements.commitWithRow(table, row, statements.probes.isDue(held))
    return this.#withCrashPoints(() => sender.watched(pipeline.run(sender.ending(commit)))).then(
      (reply) => this.#committed(held, cancelledWaits, reply),
      (error: unknown) => {
        if (sqlStateOf(error)?.startsWith('23')) deferred.refusal = refusedCommitRow(table, error)
        return this.#failed(error)
      },
    )
  }

  #withCrashPoints(send: () => Promise<PostgresResult>): Promise<PostgresResult> {
    return withCrashPoints('one-phase', this.#sender.gid, this.#parts.access.resource, send)
  }

  #committed(
    held: DriverSession<unknown>,
    cancelledWaits: number | undefined,
    { command, rows }: PostgresResult,
    sync = this.#parts.statements.probes.note(rows[0]),
  ): Error | Promise<undefined> | undefined {
    return command === 'COMMIT' ? confirmWait(held, cancelledWaits, sync) : new BranchAbortedError(this.#sender.gid)
  }

  #failed(error: unknown): never {
    const { statements, queue } = this.#parts
    statements.noteRefusal(error)
    if (!isRefusal(error)) statements.probes.insist()
    const cause = explainForeignCheck(queue, error)
    throw cause === undefined ? error : new BranchAbortedError(this.#sender.gid, { cause })
  }
}
