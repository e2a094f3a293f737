import { assert, type Gid, unreachable } from '../../../base/index.ts'
import { withWitnessMark } from '../../../protocol/index.ts'
import type { CommitRow, CompleteKeyRow, DeferredCommitRow, InsertResult, KeyRow } from '../../sql/index.ts'
import {
  BranchAbortedError,
  BranchOutcomeUnknownError,
  type BranchSteps,
  type PhaseTwoVerb,
  type PreparedSlotGate,
  type PrepareResult,
  type RefusedInsert,
  type Reservation,
  type SettleResult,
  type StatementChecks,
  type StatementQueue,
  withCrashPoints,
} from '../../sql/index.ts'
import { refusedCommitRow } from '../decisions.ts'
import { asOneString, type DriverSession, type OwnStatement, type PostgresResult } from '../driver.ts'
import { explainPrepare, isRefusal, sqlStateOf } from '../errors.ts'
import { evidenceToken, findPrepared } from '../in-doubt.ts'
import { reserveKey, resultStatement } from '../keys.ts'
import type { PostgresOrderedBranch } from '../ordering/ordered-branch.ts'
import { confirmWait, readDurably, readProbe } from '../standby-wait.ts'
import { cachedPosition, readPosition } from '../wal-position.ts'
import type { PostgresWitness } from '../witness.ts'
import { type BranchStatements, EXAMINE, EXAMINE_XID, IDENTIFY, IDENTIFY_READER, slotsOf } from './branch-statements.ts'
import { explainForeignCheck } from './foreign-writes.ts'
import type { Opening } from './opening.ts'
import { endPrepared } from './phase-two.ts'
import { RunningLock } from './running-lock.ts'

const READ_ONLY: PrepareResult = { kind: 'readOnly' }

interface Parts {
  readonly held: DriverSession<unknown>
  readonly queue: StatementQueue
  readonly statements: BranchStatements
  readonly checks: StatementChecks | undefined
  /** Undefined if the transaction has begun already. */
  readonly opening: Opening | undefined
  readonly ordered: PostgresOrderedBranch | undefined
  readonly slots: PreparedSlotGate | undefined
  /** Undefined if the branch writes no witness row. */
  readonly witness: PostgresWitness | undefined
}

interface DeferredRow {
  readonly kind: 'deferred'
  readonly table: string
  readonly row: CommitRow
  refusal: RefusedInsert | undefined
}

/** The commit row of a deciding branch. `sync` is the probe of the session; see standby-wait.ts. */
type RowState = { readonly kind: 'none' } | { readonly kind: 'inserted'; readonly sync: unknown } | DeferredRow

/**
 * A branch in PostgreSQL: BEGIN … PREPARE TRANSACTION … COMMIT PREPARED. A transaction's only branch ends with a plain COMMIT, and so does
 * the deciding one with its commit row.
 *
 * P10: these statements must run in the transaction that the branch began. With an `Opening`, the pipeline sees whether that has ended.
 * Otherwise the statements compare the session's marker.
 *
 * The session is held until phase two is over although PostgreSQL would free it at PREPARE: if it went back to a small
 * pool, branches that wait for our row locks could take every session, and COMMIT PREPARED would wait for one of them.
 */
export class PostgresSteps implements BranchSteps<DriverSession<unknown>> {
  readonly sessionOwnsBranch = false
  hasHiddenWrite = false
  readonly #parts: Parts
  /** The gid with which the branch began (see `openingSql`), or nothing if it needs no marker. */
  readonly #marker: Gid | ''
  /** As of the branch's beginning. If a privilege was missing then, the database had no foreign table. */
  readonly #seesForeignWrites: boolean
  /** The name under which the branch is prepared. */
  #gid: Gid
  /** From then on, an end of the transaction may be Concordat's own. */
  #isEnding = false
  #hasPromisedWitness = false
  /** Whether a SELECT is known to have written. */
  #hasXid = false
  /** What a branch that detaches must keep until the decision, whether or not it has an xid. */
  #holds: 'something' | 'nothing' | undefined
  /** Stores the result of the branch's idempotency key. */
  #result: OwnStatement | undefined
  #row: RowState = { kind: 'none' }
  /** The probe before PREPARE, once that has succeeded; see standby-wait.ts. */
  #prepareProbe: unknown

  constructor(parts: Parts) {
    this.#parts = parts
    this.#gid = parts.queue.gid
    this.#marker = parts.opening === undefined ? this.#gid : ''
    this.#seesForeignWrites = parts.statements.seesForeignWrites
  }

  prepare(_held: unknown, leavesEvidence: boolean): Promise<PrepareResult> {
    if (leavesEvidence) this.#holds = 'something'
    const prepare = () => {
      if (this.#parts.queue.work.effect !== undefined) return this.#prepareDetached()
      return this.#mustPrepare || leavesEvidence ? this.#prepareNow() : this.#prepareUnlessRead()
    }
    return this.#inTransaction(prepare, async (cause) => aborted(cause))
  }

  async isReadOnly(): Promise<boolean> {
    if (this.#mustPrepare) return false
    const ask = async (): Promise<boolean> => {
      const { xid, isOurs } = await this.#identifyReader()
      if (!isOurs) throw this.#parts.queue.escape()
      this.#hasXid = xid !== undefined
      return !this.#hasXid
    }
    return this.#inTransaction(ask, async () => false)
  }

  prepareObstacle(): Promise<string | undefined> | undefined {
    return this.#parts.statements.prepareObstacle(this.#parts.held.run)
  }

  promiseWitness(): boolean {
    this.#hasPromisedWitness = this.#parts.witness !== undefined
    return this.#hasPromisedWitness
  }

  beginNow(): Promise<void> | undefined {
    const { checks, queue } = this.#parts
    return checks instanceof RunningLock ? checks.takeNow(queue) : undefined
  }

  rename(gid: Gid): void {
    this.#gid = gid
  }

  explainPrepare(refusal: unknown): Error {
    const { witness, queue } = this.#parts
    return this.#explain(refusal) ?? witness?.explain(refusal) ?? explainPrepare(queue.resource, this.#gid, refusal)
  }

  insertCommitRow(held: DriverSession<unknown>, table: string, row: CommitRow): Promise<InsertResult> {
    const { statements, queue } = this.#parts
    const insertion = statements.insertCommitRow(this.#marker, table, row, statements.probes.isDue(held))
    const inserted = ({ rows: [first] }: PostgresResult): InsertResult => {
      if (first?.ours !== true) throw queue.escape()
      this.#row = { kind: 'inserted', sync: statements.probes.note(first) }
      return 'inserted'
    }
    const refused = (error: unknown): InsertResult => {
      const explained = this.#explain(error)
      if (explained !== undefined) throw explained
      return refusedCommitRow(table, error)
    }
    const insert = () => this.#send(this.#ending(insertion)).then(inserted, refused)
    return this.#inTransaction(insert, (cause) => Promise.reject(cause))
  }

  /** Only the pipeline can know without asking that the transaction is still ours, and skips the COMMIT if the insert fails. */
  deferCommitRow(table: string, row: CommitRow): DeferredCommitRow | undefined {
    assert(this.#row.kind !== 'inserted', 'a branch has one commit row')
    const { opening } = this.#parts
    if (opening?.isPipelined !== true || !opening.isIntact) return undefined
    this.#isEnding = true
    this.#row = { kind: 'deferred', table, row, refusal: undefined }
    return this.#row
  }

  commitOnePhase(held: DriverSession<unknown>): Promise<Error | undefined> {
    const row = this.#row
    switch (row.kind) {
      case 'none':
        return this.#hasBegun ? this.#commitAlone() : Promise.resolve(undefined)
      case 'inserted':
        return this.#commit(() => this.#watched(held.run('COMMIT')))
      case 'deferred':
        return this.#commitWithRow(row)
      default:
        return unreachable(row)
    }
  }

  reserveKey(held: DriverSession<unknown>, table: string, row: KeyRow): Promise<Reservation> {
    // A deferred BEGIN may be in flight, and shares the Sync.
    const pipeline = this.#parts.opening && held.pipeline
    return reserveKey((statements) => pipeline?.run(statements) ?? this.#send(statements), table, row)
  }

  storeResult(table: string, row: CompleteKeyRow): void {
    this.#result = resultStatement(this.#marker, table, row)
  }

  async rollBack(held: DriverSession<unknown>): Promise<void> {
    const { queue, checks } = this.#parts
    if (!this.#isEnding) queue.checkServer()
    // The queue keeps an escape, and other errors no longer matter.
    if (!this.#isEnding && checks !== undefined) await checks.before(queue)?.catch(() => {})
    if (held.lost === undefined && this.#hasBegun) await held.run('ROLLBACK')
  }

  async find(session: DriverSession<unknown>): Promise<PrepareResult | undefined> {
    const found = await readDurably(session, () => findPrepared(session.run, this.#gid))
    if (found === undefined) return undefined
    const place = (await session.run(`SELECT 1${this.#parts.statements.profile.withPosition}`)).rows[0]?.place
    return this.#voteCommit(found.xid, place)
  }

  finish(session: DriverSession<unknown>, verb: PhaseTwoVerb): Promise<SettleResult> {
    const { held, opening, queue } = this.#parts
    const pipeline = opening && session.pipeline
    const end = (sync: unknown) => endPrepared(session, verb, this.#gid, queue.resource, sync, pipeline)
    // Another session may have another level of messages, which matters only if there is a standby.
    const probe = this.#prepareProbe
    return probe === null || (probe !== undefined && session === held) ? end(probe) : readProbe(session).then(end)
  }

  get #hasBegun(): boolean {
    return this.#parts.opening?.isSent !== false
  }

  /** Whether `#ending` adds any write. */
  get #hasOwnWrites(): boolean {
    return this.#result !== undefined || this.#parts.ordered !== undefined
  }

  get #mustPrepare(): boolean {
    const { mayHaveWritten, affectsOthers } = this.#parts.queue.work
    return mayHaveWritten || affectsOthers || this.#hasXid || this.#hasOwnWrites
  }

  /** P10: a reader can't wait for the decision, and its COMMIT would deliver the notifications of its functions. Only PREPARE reveals them. */
  async #prepareDetached(): Promise<PrepareResult> {
    const { effect } = this.#parts.queue.work
    if (effect === 'locks' || effect === 'writes' || this.#hasOwnWrites) this.#holds = 'something'
    if (effect === 'calls') {
      const [row] = (await this.#send([this.#seesForeignWrites ? EXAMINE : EXAMINE_XID])).rows
      this.hasHiddenWrite = row?.writes === true
      // On a standby, no function can write or notify, and no lock excludes a writer.
      if (row?.standby !== true) this.#holds ??= row?.holds === false ? 'nothing' : 'something'
    }
    return this.#holds === undefined ? this.#prepareUnlessRead() : this.#prepareNow()
  }

  /** Only SELECTs so far: most of these branches end here with a plain COMMIT. */
  async #prepareUnlessRead(): Promise<PrepareResult> {
    const { xid, isOurs } = await this.#identifyReader()
    if (!isOurs) return aborted(this.#parts.queue.escape())
    this.hasHiddenWrite ||= xid !== undefined
    if (xid !== undefined) return await this.#prepareNow()
    const { command } = await this.#parts.held.run('COMMIT')
    return command === 'COMMIT' ? READ_ONLY : aborted(new BranchAbortedError(this.#gid))
  }

  async #prepareNow(): Promise<PrepareResult> {
    const { held, queue, statements, slots } = this.#parts
    const countsSlots = slots?.isDue === true
    const { cancelledWaits } = held
    const reply = await withCrashPoints('prepare', this.#gid, queue.resource, () => this.#sendPrepare(countsSlots))
    const row = reply.rows[0]
    if (countsSlots && row !== undefined) slots.update(slotsOf(row))
    this.#prepareProbe = statements.probes.note(row)
    const waiting = confirmWait(held, cancelledWaits, this.#prepareProbe)
    if (waiting !== undefined) await waiting
    const { xid, isOurs } = this.#identify(reply)
    const isPrepared = reply.command.startsWith('PREPARE')
    if (!isOurs) {
      const escaped = aborted(queue.escape())
      if (isPrepared) await this.#dropPrepared()
      return escaped
    }
    // In a failed transaction PREPARE raises no error: it answers ROLLBACK.
    if (!isPrepared) return aborted(new BranchAbortedError(this.#gid))
    // No xid: nothing was written (an UPDATE of no rows), so the empty prepared transaction can end. At SERIALIZABLE, only a commit keeps
    // later writers from invalidating a reader's results.
    const verb = this.#holds === 'nothing' ? 'COMMIT' : 'ROLLBACK'
    if (xid === undefined) return (await this.#dropPrepared(verb)) ? READ_ONLY : { kind: 'commit', evidence: undefined }
    if (!statements.cachesPosition) return this.#voteCommit(xid, row?.place)
    return this.#voteCommit(xid, cachedPosition(held, row?.lsn) ?? (await readPosition(held)))
  }

  #sendPrepare(countsSlots: boolean): Promise<PostgresResult> {
    const { held, statements, queue, ordered, witness } = this.#parts
    const holds = queue.work.affectsOthers || this.#holds === 'something'
    const assignsXid = holds || this.#hasPromisedWitness || ordered !== undefined
    const isEmpty = this.#holds === 'nothing' && !assignsXid
    const options = {
      hasMarker: this.#marker !== '',
      assignsXid,
      countsSlots,
      probes: statements.probes.isDue(held),
      isEmpty,
    }
    return this.#send(this.#ending(statements.prepare(this.#gid, { ...options, witness })))
  }

  #voteCommit(xid: string, place: unknown): PrepareResult {
    const evidence = evidenceToken(xid, place)
    const hasWitness = this.#parts.witness !== undefined
    return { kind: 'commit', evidence: hasWitness ? withWitnessMark(evidence) : evidence }
  }

  async #dropPrepared(verb: PhaseTwoVerb = 'ROLLBACK'): Promise<boolean> {
    const result = await this.finish(this.#parts.held, verb).catch(() => undefined)
    return result?.kind === 'done'
  }

  #commitAlone(): Promise<Error | undefined> {
    const { held, statements, queue } = this.#parts
    const identifies = this.#marker !== ''
    const send = () => this.#send(this.#ending(statements.commit(identifies, statements.probes.isDue(held))))
    const escaped = (): Error => new BranchOutcomeUnknownError(this.#gid, { cause: queue.escape() })
    const check = (reply: PostgresResult) => (identifies && !this.#identify(reply).isOurs ? escaped() : undefined)
    const commit = () => this.#commit(send, check)
    return this.#inTransaction(commit, () => held.run('ROLLBACK').then(escaped))
  }

  #commitWithRow({ table, row }: DeferredRow): Promise<Error | undefined> {
    const { held, statements, opening } = this.#parts
    const { pipeline } = held
    // The connection is closing.
    if (pipeline === undefined || opening?.isIntact !== true) return Promise.reject(new BranchAbortedError(this.#gid))
    const commit = statements.commitWithRow(table, row, statements.probes.isDue(held))
    return this.#commit(() => this.#watched(pipeline.run(this.#ending(commit))))
  }

  /** @param objection why a reply does not prove that the branch's own transaction has committed */
  #commit(
    send: () => Promise<PostgresResult>,
    objection?: (reply: PostgresResult) => Error | undefined,
  ): Promise<Error | undefined> {
    const { held, queue, statements } = this.#parts
    const [{ cancelledWaits }, row] = [held, this.#row]
    const answered = (reply: PostgresResult): Error | Promise<undefined> | undefined => {
      const failure = objection?.(reply)
      if (failure !== undefined) return failure
      const sync = row.kind === 'inserted' ? row.sync : statements.probes.note(reply.rows[0])
      return reply.command === 'COMMIT' ? confirmWait(held, cancelledWaits, sync) : new BranchAbortedError(this.#gid)
    }
    return withCrashPoints('one-phase', this.#gid, queue.resource, send).then(answered, (error: unknown) => {
      if (row.kind === 'deferred' && sqlStateOf(error)?.startsWith('23'))
        row.refusal = refusedCommitRow(row.table, error)
      if (!isRefusal(error)) statements.probes.insist()
      const cause = this.#explain(error)
      throw cause === undefined ? error : new BranchAbortedError(this.#gid, { cause })
    })
  }

  /** The first round trip after the application's last statement also stores the result, orders the commit, and looks for foreign writes. */
  #ending(own: readonly OwnStatement[]): readonly OwnStatement[] {
    const { statements, ordered } = this.#parts
    const ordering = ordered?.statements(this.#marker) ?? []
    const writes = this.#result === undefined ? ordering : [this.#result, ...ordering]
    const ending = this.#hasOwnWrites ? statements.withWrites(own, writes) : own
    return statements.withTriggersDeferred(this.#seesForeignWrites ? statements.withForeignCheck(ending) : ending)
  }

  /** Call it when an ending has failed. @returns undefined unless it has found a foreign write */
  #explain(error: unknown): Error | undefined {
    this.#parts.statements.noteRefusal(error)
    return explainForeignCheck(this.#parts.queue, error)
  }

  /** Calls `work` when the server has answered all statements of the application, unless one of them has ended the transaction. */
  #inTransaction<T>(work: () => Promise<T>, escaped: (cause: Error) => Promise<T>): Promise<T> {
    const { held, queue, opening, checks } = this.#parts
    const due = checks?.before(queue)?.catch((error: unknown) => queue.work.poison(error))
    if (due !== undefined) return due.then(() => this.#inTransaction(work, escaped))
    const proceed = (): Promise<T> => {
      const cause = queue.checkServer()
      this.#isEnding = true
      return cause === undefined ? work() : escaped(cause)
    }
    if (opening === undefined || opening.isIntact) return proceed()
    return opening.isSent ? held.run('SELECT').then(proceed) : Promise.resolve(opening.send(proceed))
  }

  #send(own: readonly OwnStatement[]): Promise<PostgresResult> {
    const { held, statements } = this.#parts
    const pipeline = statements.profile.hasServerSessionId ? held.pipeline : undefined
    return this.#watched(pipeline?.isIdle === true ? pipeline.run(own) : held.run(asOneString(own)))
  }

  /** Lets an ordered branch see a failure. */
  #watched(reply: Promise<PostgresResult>): Promise<PostgresResult> {
    const { ordered } = this.#parts
    return ordered === undefined ? reply : reply.catch(ordered.failed)
  }

  /** Reads what `IDENTIFY` selects. */
  #identify({ rows: [row] }: PostgresResult): { readonly xid: string | undefined; readonly isOurs: boolean } {
    // Without its row, a branch that has written would count as read-only.
    assert(row !== undefined, 'the SELECT that identifies a branch has a row')
    const isOurs = this.#marker === '' || row.branch === this.#marker
    return { xid: typeof row.xid === 'string' ? row.xid : undefined, isOurs }
  }

  /** Identifies a branch that has sent only SELECTs. It has an xid if they have written, also to a foreign table. */
  async #identifyReader() {
    try {
      return this.#identify(await this.#send([this.#seesForeignWrites ? IDENTIFY_READER : IDENTIFY]))
    } catch (error) {
      this.#parts.statements.noteRefusal(error)
      throw error
    }
  }
}

function aborted(cause: Error): PrepareResult {
  return { kind: 'abort', cause }
}
