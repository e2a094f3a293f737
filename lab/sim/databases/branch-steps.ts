import { type Gid, toError, txidTimeMs } from '../../../src/base/index.ts'
import {
  BranchAbortedError,
  type BranchIdentity,
  type BranchSteps,
  type CommitRow,
  type DeferredCommitRow,
  type InsertResult,
  type PhaseTwoVerb,
  type PrepareResult,
  phaseTwoStep,
  type RefusedInsert,
  ResourceExhaustedError,
  type SettleResult,
  type StatementQueue,
  withCrashPoints,
} from '../../../src/databases/sql/index.ts'
import type { DatabaseConnection } from './connections.ts'
import { insertCommitRow } from './decision-store.ts'
import type { EngineRules } from './engine.ts'
import { DatabaseRefusedError } from './refusal.ts'
import { WITNESS_TABLE } from './server.ts'

export interface StepParts {
  /** The name under which coordinators know the database. */
  readonly resource: string
  readonly gid: Gid
  readonly identity: BranchIdentity
  readonly queue: StatementQueue
  readonly rules: EngineRules
  /** Whether the branch leaves a row as evidence. */
  readonly witness: boolean
}

/** The steps of a branch in a simulated database. */
export class SimSteps implements BranchSteps<DatabaseConnection> {
  readonly sessionOwnsBranch: boolean
  readonly #parts: StepParts
  #hasRow = false
  #deferred: { readonly row: CommitRow; refusal: RefusedInsert | undefined } | undefined

  constructor(parts: StepParts) {
    this.#parts = parts
    this.sessionOwnsBranch = parts.rules.sessionsOwnBranches
  }

  async prepare(held: DatabaseConnection): Promise<PrepareResult> {
    const { resource, gid, queue, rules, witness } = this.#parts
    if (rules.votesReadOnly && !queue.work.mayHaveWritten && !queue.work.affectsOthers) {
      return (await held.run({ kind: 'commit' })) ? { kind: 'readOnly' } : this.#aborted()
    }
    const failure = witness ? await this.#leaveRow(held) : undefined
    // Nothing was prepared, so the branch is not in doubt: its writes end with the session.
    if (failure !== undefined) return { kind: 'abort', cause: failure }
    const prepared = await withCrashPoints('prepare', gid, resource, () => held.run({ kind: 'prepare', gid }))
    return prepared === undefined ? this.#aborted() : this.#voteCommit(prepared.token)
  }

  explainPrepare(refusal: unknown): Error {
    const isFull = refusal instanceof DatabaseRefusedError && refusal.code === 'preparedFull'
    return isFull ? new ResourceExhaustedError(refusal.message, { cause: refusal }) : toError(refusal)
  }

  insertCommitRow(held: DatabaseConnection, _table: string, row: CommitRow): Promise<InsertResult> {
    this.#deferred = undefined
    return insertCommitRow(held, row)
  }

  /** As in PostgreSQL, but the insert and the COMMIT are two messages. */
  deferCommitRow(_table: string, row: CommitRow): DeferredCommitRow | undefined {
    if (this.#parts.rules.errorsFailAll) this.#deferred = { row, refusal: undefined }
    return this.#deferred
  }

  async commitOnePhase(held: DatabaseConnection): Promise<Error | undefined> {
    const { resource, gid, queue, witness } = this.#parts
    const inserted = this.#deferred && (await insertCommitRow(held, this.#deferred.row))
    if (this.#deferred !== undefined && inserted !== 'inserted') {
      this.#deferred.refusal = inserted
      throw new BranchAbortedError(gid)
    }
    const cause = witness && queue.work.mayHaveWritten ? await this.#leaveRow(held) : undefined
    if (cause !== undefined) throw new BranchAbortedError(gid, { cause })
    const isCommitted = await withCrashPoints('one-phase', gid, resource, () => held.run({ kind: 'commit' }))
    return isCommitted ? undefined : new BranchAbortedError(gid)
  }

  /** Waits for the witness row, which is locked until the branch ends. */
  async wasCommitted(session: DatabaseConnection): Promise<boolean | undefined> {
    if (!this.#hasRow) return undefined
    const { gid } = this.#parts
    return (await session.run({ kind: 'read', table: WITNESS_TABLE, key: gid, isLocked: true })) !== undefined
  }

  async find(session: DatabaseConnection): Promise<PrepareResult | undefined> {
    const listed = (await session.run({ kind: 'list' })).find(({ gid }) => gid === this.#parts.gid)
    return listed && this.#voteCommit(listed.token)
  }

  finish(session: DatabaseConnection, verb: PhaseTwoVerb): Promise<SettleResult> {
    const { resource, gid } = this.#parts
    return settleIn(session, resource, gid, verb)
  }

  async rollBack(held: DatabaseConnection): Promise<void> {
    await held.run({ kind: 'rollBack' })
  }

  #voteCommit(token: string | undefined): PrepareResult {
    return { kind: 'commit', evidence: this.#parts.witness ? WITNESS_TABLE : token }
  }

  /** A statement failed, and the application ignored the error. */
  #aborted(): PrepareResult {
    return { kind: 'abort', cause: new BranchAbortedError(this.#parts.gid) }
  }

  /** @returns why the row could not be written */
  async #leaveRow(held: DatabaseConnection): Promise<Error | undefined> {
    const { gid, identity } = this.#parts
    try {
      await held.run({ kind: 'insert', table: WITNESS_TABLE, row: { gid, madeMs: txidTimeMs(identity.txid) } })
      this.#hasRow = true
      return undefined
    } catch (thrown) {
      return toError(thrown)
    }
  }
}

/** Phase two. */
export async function settleIn(
  session: DatabaseConnection,
  resource: string,
  gid: Gid,
  verb: PhaseTwoVerb,
): Promise<SettleResult> {
  const settle = { kind: 'settle', gid, verb } as const
  return { kind: await withCrashPoints(phaseTwoStep(verb), gid, resource, () => session.run(settle)) }
}
