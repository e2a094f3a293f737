import { assert, type Gid } from '../../base/index.ts'
import { withWitnessMark } from '../../protocol/index.ts'
import type {
  Access,
  BlockerSearch,
  BranchSession,
  CommitRow,
  CompleteKeyRow,
  DeferredCommitRow,
  InsertResult,
  KeyRow,
  PreparedSlotGate,
  PreparedSlots,
  PrepareResult,
  RefusedInsert,
  Reservation,
  SettleResult,
  StatementQueue,
} from '../sql/index.ts'
import {
  BranchAbortedError,
  BranchLifecycle,
  BranchOutcomeUnknownError,
  type BranchSteps,
  type PhaseTwoVerb,
  withCrashPoints,
} from '../sql/index.ts'
import { type BranchStatements, IDENTIFY } from './branch-statements.ts'
import { refusedCommitRow } from './decisions.ts'
import {
  asOneString,
  type DriverSession,
  type OwnStatement,
  type PostgresDriver,
  type PostgresResult,
} from './driver.ts'
import { explainPrepare, isRefusal, sqlStateOf } from './errors.ts'
import { evidenceToken, findPrepared } from './in-doubt.ts'
import { reserveKey, resultStatement } from './keys.ts'
import type { Opening } from './opening.ts'
import type { PostgresOrderedBranch } from './ordering/ordered-branch.ts'
import { endPrepared } from './phase-two.ts'
import { confirmWait, readDurably, readProbe } from './standby-wait.ts'
import { CACHE_POSITION, UNKNOWN_POSITION } from './wal-position.ts'

const READ_ONLY: PrepareResult = { kind: 'readOnly' }

interface Parts<Client> {
  readonly statements: BranchStatements
  readonly gid: Gid
  readonly queue: StatementQueue
  /** Undefined if the transaction has begun already. */
  readonly opening: Opening | undefined
  readonly access: Access<DriverSession<Client>>
  readonly held: DriverSession<Client>
  readonly slots?: PreparedSlotGate | undefined
  /** Reads what `SLOTS` selects. */
  readonly slotsOf: (row: Readonly<Record<string, unknown>>) => PreparedSlots
  readonly prepareObstacle: (held: DriverSession<unknown>) => Promise<string | undefined> | undefined
  readonly blockers: BlockerSearch
  readonly phaseTwo: PostgresDriver<Client> | undefined
  readonly ordered?: PostgresOrderedBranch | undefined
}

interface DeferredRow {
  readonly table: string
  readonly row: CommitRow
  refusal: RefusedInsert | undefined
}

/** What Concordat has sent since the application's last statement. After `working`, an end of the transaction may be its own. */
type Progress =
  | { readonly kind: 'working' | 'ending' }
  /** `sync` is the probe of the session; see standby-wait.ts. */
  | { readonly kind: 'rowInserted'; readonly sync: unknown }
  | { readonly kind: 'prepared'; readonly sync: unknown; readonly session: DriverSession<unknown> }
  | { readonly kind: 'rowDeferred'; readonly deferred: DeferredRow }

/** A branch in PostgreSQL: BEGIN … PREPARE TRANSACTION … COMMIT PREPARED. */
export function postgresBranch<Client>(parts: Parts<Client>): BranchSession<Client> {
  const { gid, queue, access, held, statements, slots, phaseTwo, blockers, ordered } = parts
  const lendable = held.lend(queue)
  const steps = new PostgresSteps(parts)
  const branch = new BranchLifecycle({
    gid,
    guard: () => held.guarded(lendable),
    lendable,
    queue,
    access,
    held,
    steps,
    hasServerSessionId: statements.profile.hasServerSessionId,
    slots,
    phaseTwo,
    blockers,
  })
  return ordered === undefined ? branch : Object.assign(branch, { ordered })
}

/**
 * The session is held until phase two is over although PostgreSQL would free it at PREPARE: if it went back to a small
 * pool, branches that wait for our row locks could take every session, and COMMIT PREPARED would wait for one of them.
 */
class PostgresSteps implements BranchSteps<DriverSession<unknown>> {
  readonly keepsSessionForRetry = true
  readonly closesAtHandOver = false
  readonly #resource: string
  #gid: Gid
  /** The gid with which the branch began; see `openingSql`. */
  readonly #marker: Gid
  readonly #queue: StatementQueue
  readonly #opening: Opening | undefined
  readonly #statements: BranchStatements
  readonly prepareObstacle: Parts<unknown>['prepareObstacle']
  readonly #gate: PreparedSlotGate | undefined
  readonly #slotsOf: Parts<unknown>['slotsOf']
  readonly #ordered: PostgresOrderedBranch | undefined
  #progress: Progress = { kind: 'working' }
  #hasPromisedWitness = false
  /** Stores the result of the branch's idempotency key. */
  #result: OwnStatement | undefined

  constructor({ access, gid, queue, opening, statements, slots, slotsOf, prepareObstacle, ordered }: Parts<unknown>) {
    this.#ordered = ordered
    this.#gate = slots
    this.#slotsOf = slotsOf
    this.#resource = access.resource
    this.#gid = this.#marker = gid
    this.#queue = queue
    this.#opening = opening
    this.#statements = statements
    this.prepareObstacle = prepareObstacle
  }

  prepare(held: DriverSession<unknown>): Promise<PrepareResult> {
    const prepare = () => (this.#mustPrepare ? this.#prepareNow(held) : this.#prepareUnlessRead(held))
    return this.#inTransaction(held, prepare, async (cause) => aborted(cause))
  }

  async isReadOnly(held: DriverSession<unknown>): Promise<boolean> {
    if (this.#mustPrepare) return false
    const ask = async () => this.#identify(await this.#send(held, [IDENTIFY])).xid === undefined
    return this.#inTransaction(held, ask, async () => false)
  }

  promiseWitness(): boolean {
    this.#hasPromisedWitness = this.#statements.witness !== undefined
    return this.#hasPromisedWitness
  }

  rename(gid: Gid): void {
    this.#gid = gid
  }

  explainPrepare(refusal: unknown): Error {
    return explainPrepare(this.#resource, this.#gid, refusal)
  }

  insertCommitRow(held: DriverSession<unknown>, table: string, row: CommitRow): Promise<InsertResult> {
    const { probes } = this.#statements
    const marker = this.#opening === undefined ? this.#marker : ''
    const statements = this.#statements.insertCommitRow(marker, table, row, probes.isDue(held))
    const inserted = ({ rows: [first] }: PostgresResult): InsertResult => {
      if (first?.ours !== true) throw this.#queue.escape()
      this.#progress = { kind: 'rowInserted', sync: probes.note(first) }
      return 'inserted'
    }
    const insert = () =>
      this.#send(held, this.#ending(statements)).then(inserted, (error) => refusedCommitRow(table, error))
    return this.#inTransaction(held, insert, (cause) => Promise.reject(cause))
  }

  /** Only the pipeline can know without asking that the transaction is still ours, and skips the COMMIT if the insert fails. */
  deferCommitRow(table: string, row: CommitRow): DeferredCommitRow | undefined {
    assert(this.#progress.kind !== 'rowInserted', 'a branch has one commit row')
    if (this.#opening?.isPipelined !== true || !this.#opening.isIntact) return undefined
    this.#progress = { kind: 'rowDeferred', deferred: { table, row, refusal: undefined } }
    return this.#progress.deferred
  }

  reserveKey(held: DriverSession<unknown>, table: string, row: KeyRow): Promise<Reservation> {
    // A deferred BEGIN may be in flight, and shares the Sync.
    const pipeline = this.#opening && held.pipeline
    return reserveKey((statements) => pipeline?.run(statements) ?? this.#send(held, statements), table, row)
  }

  storeResult(table: string, row: CompleteKeyRow): void {
    this.#result = resultStatement(this.#opening === undefined ? this.#marker : '', table, row)
  }

  commitOnePhase(held: DriverSession<unknown>): Promise<Error | undefined> {
    const progress = this.#progress
    if (progress.kind === 'rowDeferred') return this.#commitWithRow(held, progress.deferred)
    if (this.#opening?.isSent === false) return Promise.resolve(undefined)
    const isKnown = this.#opening !== undefined || progress.kind === 'rowInserted'
    const { probes } = this.#statements
    const send = () =>
      progress.kind === 'rowInserted'
        ? this.#watched(held.run('COMMIT'))
        : this.#send(held, this.#ending(this.#statements.commit(!isKnown, probes.isDue(held))))
    const { cancelledWaits } = held
    const escaped = (): Error => new BranchOutcomeUnknownError(this.#gid, { cause: this.#queue.escape() })
    const commit = () =>
      withCrashPoints('one-phase', this.#gid, this.#resource, send).then(
        (reply) => {
          if (!isKnown && !this.#identify(reply).isOurs) return escaped()
          return this.#committed(
            held,
            cancelledWaits,
            reply,
            progress.kind === 'rowInserted' ? progress.sync : undefined,
          )
        },
        (error: unknown) => this.#commitFailed(error),
      )
    return progress.kind === 'rowInserted'
      ? commit()
      : this.#inTransaction(held, commit, () => held.run('ROLLBACK').then(escaped))
  }

  async find(session: DriverSession<unknown>): Promise<PrepareResult | undefined> {
    const found = await readDurably(session, () => findPrepared(session.run, this.#gid))
    if (found === undefined) return undefined
    const place = (await session.run(`SELECT 1${this.#statements.profile.withPosition}`)).rows[0]?.place
    return this.#voteCommit(found.xid, place)
  }

  finish(session: DriverSession<unknown>, verb: PhaseTwoVerb): Promise<SettleResult> {
    const progress = this.#progress
    const end = (sync: unknown) => endPrepared(session, verb, this.#gid, this.#resource, sync)
    // Another session may have another level of messages, which matters only if there is a standby.
    const isKnown = progress.kind === 'prepared' && (progress.session === session || progress.sync === null)
    return isKnown ? end(progress.sync) : readProbe(session).then(end)
  }

  async rollBack(held: DriverSession<unknown>): Promise<void> {
    if (this.#progress.kind === 'working') this.#queue.checkServer()
    if (held.lost === undefined && this.#opening?.isSent !== false) await held.run('ROLLBACK')
  }

  get #mustPrepare(): boolean {
    const { mayHaveWritten, affectsOthers } = this.#queue.work
    return mayHaveWritten || affectsOthers || this.#result !== undefined || this.#ordered !== undefined
  }

  /** The first round trip after the application's last statement also stores the result, and orders the commit. */
  #ending(statements: readonly OwnStatement[]): readonly OwnStatement[] {
    const result = this.#result
    if (result === undefined && this.#ordered === undefined) return statements
    const ordering = this.#ordered?.statements(this.#opening === undefined ? this.#marker : '') ?? []
    return this.#statements.withWrites(statements, result === undefined ? ordering : [result, ...ordering])
  }

  /** Calls `work` when the server has answered all statements of the application, unless one of them has ended the transaction. */
  #inTransaction<T>(
    held: DriverSession<unknown>,
    work: () => Promise<T>,
    escaped: (cause: Error) => Promise<T>,
  ): Promise<T> {
    const proceed = (): Promise<T> => {
      const cause = this.#queue.checkServer()
      if (this.#progress.kind === 'working') this.#progress = { kind: 'ending' }
      return cause === undefined ? work() : escaped(cause)
    }
    const opening = this.#opening
    if (opening === undefined || opening.isIntact) return proceed()
    return opening.isSent ? held.run('SELECT').then(proceed) : Promise.resolve(opening.send(proceed))
  }

  #send(held: DriverSession<unknown>, statements: readonly OwnStatement[]): Promise<PostgresResult> {
    const pipeline = this.#statements.profile.hasServerSessionId ? held.pipeline : undefined
    return this.#watched(pipeline?.isIdle === true ? pipeline.run(statements) : held.run(asOneString(statements)))
  }

  #watched(reply: Promise<PostgresResult>): Promise<PostgresResult> {
    return this.#ordered === undefined ? reply : reply.catch(this.#ordered.failed)
  }

  #committed(
    held: DriverSession<unknown>,
    cancelledWaits: number | undefined,
    { command, rows }: PostgresResult,
    sync = this.#statements.probes.note(rows[0]),
  ): Error | Promise<undefined> | undefined {
    return command === 'COMMIT' ? confirmWait(held, cancelledWaits, sync) : new BranchAbortedError(this.#gid)
  }

  #commitFailed(error: unknown): never {
    if (!isRefusal(error)) this.#statements.probes.insist()
    throw error
  }

  #commitWithRow(held: DriverSession<unknown>, deferred: DeferredRow): Promise<Error | undefined> {
    const { pipeline, cancelledWaits } = held
    // The connection is closing.
    if (pipeline === undefined || this.#opening?.isIntact !== true)
      return Promise.reject(new BranchAbortedError(this.#gid))
    const { table, row } = deferred
    const statements = this.#statements.commitWithRow(table, row, this.#statements.probes.isDue(held))
    const commit = () => this.#watched(pipeline.run(this.#ending(statements)))
    return withCrashPoints('one-phase', this.#gid, this.#resource, commit).then(
      (reply) => this.#committed(held, cancelledWaits, reply),
      (error: unknown) => {
        if (sqlStateOf(error)?.startsWith('23')) deferred.refusal = refusedCommitRow(table, error)
        return this.#commitFailed(error)
      },
    )
  }

  #prepareNow(held: DriverSession<unknown>): Promise<PrepareResult> {
    const countsSlots = this.#gate?.isDue === true
    const { probes } = this.#statements
    const assignsXid = this.#queue.work.affectsOthers || this.#hasPromisedWitness || this.#ordered !== undefined
    const statements = this.#ending(this.#statements.prepare(this.#gid, assignsXid, countsSlots, probes.isDue(held)))
    const { cancelledWaits } = held
    return withCrashPoints('prepare', this.#gid, this.#resource, () => this.#send(held, statements)).then((reply) => {
      if (countsSlots && reply.rows[0] !== undefined) this.#gate?.update(this.#slotsOf(reply.rows[0]))
      const sync = probes.note(reply.rows[0])
      this.#progress = { kind: 'prepared', sync, session: held }
      return confirmWait(held, cancelledWaits, sync)?.then(() => this.#voteOf(held, reply)) ?? this.#voteOf(held, reply)
    })
  }

  #voteOf(held: DriverSession<unknown>, reply: PostgresResult): PrepareResult | Promise<PrepareResult> {
    const { xid, isOurs, place } = this.#identify(reply)
    const isPrepared = reply.command.startsWith('PREPARE')
    if (!isOurs) {
      const escaped = aborted(this.#queue.escape())
      return isPrepared ? this.#dropPrepared(held).then(() => escaped) : escaped
    }
    // In a failed transaction PREPARE raises no error: it answers ROLLBACK.
    if (!isPrepared) return aborted(new BranchAbortedError(this.#gid))
    // No xid: nothing was written (an UPDATE of no rows), so the empty prepared transaction can be rolled back.
    if (xid === undefined)
      return this.#dropPrepared(held).then((isDropped) =>
        isDropped ? READ_ONLY : { kind: 'commit', evidence: undefined },
      )
    if (this.#statements.cachesPosition && place === null)
      return cachePosition(held).then((read) => this.#voteCommit(xid, read))
    return this.#voteCommit(xid, place)
  }

  /** Only SELECTs so far: most of these branches end here with a plain COMMIT. */
  async #prepareUnlessRead(held: DriverSession<unknown>): Promise<PrepareResult> {
    const { xid, isOurs } = this.#identify(await this.#send(held, [IDENTIFY]))
    if (!isOurs) return aborted(this.#queue.escape())
    if (xid !== undefined) return this.#prepareNow(held)
    const { command } = await held.run('COMMIT')
    return command === 'COMMIT' ? READ_ONLY : aborted(new BranchAbortedError(this.#gid))
  }

  #voteCommit(xid: string, place: unknown): PrepareResult {
    const evidence = evidenceToken(xid, place)
    return { kind: 'commit', evidence: this.#statements.witness === undefined ? evidence : withWitnessMark(evidence) }
  }

  #identify(reply: PostgresResult): {
    readonly xid: string | undefined
    readonly isOurs: boolean
    readonly place: unknown
  } {
    // Without its row, a branch that has written would count as read-only.
    assert(reply.rows[0] !== undefined, 'the SELECT that identifies a branch has a row')
    const { xid, branch, place } = reply.rows[0]
    return {
      xid: typeof xid === 'string' ? xid : undefined,
      isOurs: this.#opening !== undefined || branch === this.#marker,
      place,
    }
  }

  async #dropPrepared(held: DriverSession<unknown>): Promise<boolean> {
    const result = await this.finish(held, 'ROLLBACK').catch(() => undefined)
    return result?.kind === 'done'
  }
}

/** Runs for the first branch of a session. The branch is already prepared, so an error here must not abort it. */
async function cachePosition(held: DriverSession<unknown>): Promise<unknown> {
  const reply = await held.run(CACHE_POSITION).catch(() => undefined)
  return reply?.rows[0]?.place ?? UNKNOWN_POSITION
}

function aborted(cause: Error): PrepareResult {
  return { kind: 'abort', cause }
}
