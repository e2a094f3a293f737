import type { Gid } from '../../base/index.ts'
import { withWitnessMark } from '../../protocol/index.ts'
import type {
  Access,
  BranchSession,
  CommitRow,
  DeferredCommitRow,
  InsertResult,
  PreparedSlotGate,
  PreparedSlots,
  PrepareResult,
  RefusedInsert,
  SettleResult,
  StatementQueue,
  StatementRules,
} from '../sql/index.ts'
import {
  BranchAbortedError,
  BranchEscapedError,
  BranchLifecycle,
  BranchOutcomeUnknownError,
  type BranchSteps,
  LEADING,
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
import { explainPrepare } from './errors.ts'
import { evidenceToken, findPrepared } from './in-doubt.ts'
import type { Opening } from './opening.ts'
import { endPrepared } from './phase-two.ts'
import { CACHE_POSITION, UNKNOWN_POSITION } from './wal-position.ts'

export const POSTGRES_STATEMENTS: StatementRules = {
  // ROLLBACK TO SAVEPOINT is fine.
  refused: new RegExp(
    `${LEADING}(commit|end|abort|rollback(?!\\s+(?:(?:work|transaction)\\s+)?to\\b)|begin|start\\s+transaction|prepare\\s+transaction)\\b`,
    'i',
  ),
  // Explicit locks block other sessions. A plain COMMIT would send notifications although the transaction may abort.
  binding: /\block\b|advisory|notify|\bfor\s+(?:no\s+key\s+|key\s+)?(?:update|share)\b/i,
}

const COMMIT: OwnStatement = { text: 'COMMIT' }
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
  readonly phaseTwo: PostgresDriver<Client> | undefined
}

interface DeferredRow {
  readonly table: string
  readonly row: CommitRow
  refusal: RefusedInsert | undefined
}

/** A branch in PostgreSQL: BEGIN … PREPARE TRANSACTION … COMMIT PREPARED. */
export function postgresBranch<Client>(parts: Parts<Client>): BranchSession<Client> {
  const { gid, queue, access, held, statements, slots, phaseTwo } = parts
  const lendable = held.lend(queue)
  const steps = new PostgresSteps(parts)
  return new BranchLifecycle({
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
  })
}

/**
 * The session is held until phase two is over although PostgreSQL would free it at PREPARE: if it went back to a small
 * pool, branches that wait for our row locks could take every session, and COMMIT PREPARED would wait for one of them.
 */
class PostgresSteps implements BranchSteps<DriverSession<unknown>> {
  readonly keepsSessionForRetry = true
  readonly closesAtHandOver = false
  readonly #resource: string
  readonly #gid: Gid
  readonly #queue: StatementQueue
  readonly #opening: Opening | undefined
  readonly #statements: BranchStatements
  readonly prepareObstacle: Parts<unknown>['prepareObstacle']
  readonly #gate: PreparedSlotGate | undefined
  readonly #slotsOf: Parts<unknown>['slotsOf']
  /** Whether the insert of the commit row has shown that the transaction is still ours. */
  #hasCommitRow = false
  #deferredRow: DeferredRow | undefined

  constructor({ access, gid, queue, opening, statements, slots, slotsOf, prepareObstacle }: Parts<unknown>) {
    this.#gate = slots
    this.#slotsOf = slotsOf
    this.#resource = access.resource
    this.#gid = gid
    this.#queue = queue
    this.#opening = opening
    this.#statements = statements
    this.prepareObstacle = prepareObstacle
  }

  prepare(held: DriverSession<unknown>): Promise<PrepareResult> {
    const { mayHaveWritten, affectsOthers } = this.#queue.work
    return mayHaveWritten || affectsOthers ? this.#prepareNow(held) : this.#prepareUnlessRead(held)
  }

  async isReadOnly(held: DriverSession<unknown>): Promise<boolean> {
    const { mayHaveWritten, affectsOthers } = this.#queue.work
    return (
      !mayHaveWritten && !affectsOthers && this.#identify(await this.#send(held, () => [IDENTIFY])).xid === undefined
    )
  }

  explainPrepare(refusal: unknown): Error {
    return explainPrepare(this.#resource, this.#gid, refusal)
  }

  insertCommitRow(held: DriverSession<unknown>, table: string, row: CommitRow): Promise<InsertResult> {
    const statements = () => this.#statements.insertCommitRow(this.#isUnmarked ? '' : this.#gid, table, row)
    const inserted = ({ rows: [{ ours } = {}] }: PostgresResult): InsertResult => {
      if (ours !== true) throw this.#escaped()
      this.#hasCommitRow = true
      return 'inserted'
    }
    return this.#send(held, statements).then(inserted, (error) => refusedCommitRow(table, error))
  }

  /** Only the pipeline can know without asking that the transaction is still ours, and skips the COMMIT if the insert fails. */
  deferCommitRow(table: string, row: CommitRow): DeferredCommitRow | undefined {
    if (this.#opening?.isIntact === true) this.#deferredRow = { table, row, refusal: undefined }
    return this.#deferredRow
  }

  commitOnePhase(held: DriverSession<unknown>): Promise<Error | undefined> {
    if (this.#deferredRow !== undefined && !this.#hasCommitRow) return this.#commitWithRow(held, this.#deferredRow)
    if (this.#opening?.isSent === false) return Promise.resolve(undefined)
    const statements = () => (this.#isUnmarked ? [COMMIT] : [IDENTIFY, COMMIT])
    const commit = () => (this.#hasCommitRow ? held.run('COMMIT') : this.#send(held, statements))
    return withCrashPoints('one-phase', this.#gid, this.#resource, commit).then((reply) => {
      if (!this.#hasCommitRow && !this.#identify(reply).isOurs) {
        return new BranchOutcomeUnknownError(this.#gid, { cause: this.#escaped() })
      }
      return reply.command === 'COMMIT' ? undefined : new BranchAbortedError(this.#gid)
    })
  }

  async find(session: DriverSession<unknown>): Promise<PrepareResult | undefined> {
    const found = await findPrepared(session.run, this.#gid)
    if (found === undefined) return undefined
    const place = (await session.run(`SELECT 1${this.#statements.profile.withPosition}`)).rows[0]?.place
    return this.#voteCommit(found.xid, place)
  }

  finish(session: DriverSession<unknown>, verb: PhaseTwoVerb): Promise<SettleResult> {
    return endPrepared(session.run, verb, this.#gid, this.#resource)
  }

  async rollBack(held: DriverSession<unknown>): Promise<void> {
    if (held.lost === undefined && this.#opening?.isSent !== false) await held.run('ROLLBACK')
  }

  /** If it is true when `#send` builds its statements, they run in our transaction. */
  get #isUnmarked(): boolean {
    return this.#opening?.isUnmarked === true
  }

  #send(held: DriverSession<unknown>, statements: () => readonly OwnStatement[]): Promise<PostgresResult> {
    const opening = this.#opening
    if (opening !== undefined && (!opening.isSent || (opening.isUnmarked && !opening.isIntact)))
      return Promise.resolve(opening.send(() => this.#send(held, statements)))
    const pipeline = this.#statements.profile.hasServerSessionId ? held.pipeline : undefined
    return pipeline?.isIdle === true ? pipeline.run(statements()) : held.run(asOneString(statements()))
  }

  #commitWithRow({ pipeline }: DriverSession<unknown>, deferred: DeferredRow): Promise<Error | undefined> {
    // The connection is closing.
    if (pipeline === undefined || this.#opening?.isIntact !== true)
      return Promise.reject(new BranchAbortedError(this.#gid))
    const { table, row } = deferred
    const commit = () => pipeline.run([...this.#statements.deferredCommitRow(table, row), COMMIT])
    return withCrashPoints('one-phase', this.#gid, this.#resource, commit).then(
      ({ command }) => (command === 'COMMIT' ? undefined : new BranchAbortedError(this.#gid)),
      (error: unknown) => {
        deferred.refusal = refusedCommitRow(table, error)
        throw error
      },
    )
  }

  #prepareNow(held: DriverSession<unknown>): Promise<PrepareResult> {
    const countsSlots = this.#gate?.isDue === true
    const statements = () => this.#statements.prepare(this.#gid, this.#queue.work.affectsOthers, countsSlots)
    return withCrashPoints('prepare', this.#gid, this.#resource, () => this.#send(held, statements)).then((reply) => {
      if (countsSlots && reply.rows[0] !== undefined) this.#gate?.update(this.#slotsOf(reply.rows[0]))
      return this.#voteOf(held, reply)
    })
  }

  #voteOf(held: DriverSession<unknown>, reply: PostgresResult): PrepareResult | Promise<PrepareResult> {
    const { xid, isOurs, place } = this.#identify(reply)
    const isPrepared = reply.command.startsWith('PREPARE')
    if (!isOurs) {
      const escaped = aborted(this.#escaped())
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
    const { xid, isOurs } = this.#identify(await this.#send(held, () => [IDENTIFY]))
    if (!isOurs) return aborted(this.#escaped())
    if (xid !== undefined) return this.#prepareNow(held)
    const { command } = await held.run('COMMIT')
    return command === 'COMMIT' ? READ_ONLY : aborted(new BranchAbortedError(this.#gid))
  }

  #escaped(): BranchEscapedError {
    return new BranchEscapedError(this.#gid, { resource: this.#resource })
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
    const { xid, branch, place } = reply.rows[0] ?? {}
    return { xid: typeof xid === 'string' ? xid : undefined, isOurs: this.#isUnmarked || branch === this.#gid, place }
  }

  async #dropPrepared(held: DriverSession<unknown>): Promise<boolean> {
    const result = await endPrepared(held.run, 'ROLLBACK', this.#gid, this.#resource).catch(() => undefined)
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
