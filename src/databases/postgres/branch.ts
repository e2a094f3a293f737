import type { Gid } from '../../base/index.ts'
import { withWitnessMark } from '../../protocol/index.ts'
import type {
  Access,
  BranchSession,
  CommitRow,
  InsertResult,
  IsolationLevel,
  PreparedSlotGate,
  PreparedSlots,
  PrepareResult,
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
import { insertCommitRow } from './decisions.ts'
import type { DriverSession, PostgresDriver, PostgresResult } from './driver.ts'
import { explainPrepare } from './errors.ts'
import { evidenceToken, findPrepared } from './in-doubt.ts'
import { endPrepared, literal } from './phase-two.ts'
import type { ServerProfile } from './setup-check.ts'
import { CACHE_POSITION, UNKNOWN_POSITION, WITH_CACHED_POSITION, WITH_POSITION } from './wal-position.ts'
import type { PostgresWitness } from './witness.ts'

export const POSTGRES_STATEMENTS: StatementRules = {
  // ROLLBACK TO SAVEPOINT is fine.
  refused: new RegExp(
    `${LEADING}(commit|end|abort|rollback(?!\\s+(?:(?:work|transaction)\\s+)?to\\b)|begin|start\\s+transaction|prepare\\s+transaction)\\b`,
    'i',
  ),
  // Explicit locks block other sessions. A plain COMMIT would send notifications although the transaction may abort.
  binding: /\block\b|advisory|notify|\bfor\s+(?:no\s+key\s+|key\s+)?(?:update|share)\b/i,
}

/**
 * The statements that begin a branch. SET LOCAL ends with the transaction, so at PREPARE the setting shows whether this
 * is still the transaction that we began. This detects any COMMIT that the statement filter missed.
 *
 * They are awaited before the application's first statement is sent. Drivers end every query with its own Sync: if this
 * one failed (because of a late cancel request), a statement pipelined behind it would autocommit, and no abort could
 * undo it (P1).
 */
export function openingStatements(gid: Gid, isolation: IsolationLevel | undefined): string {
  const level = isolation === undefined ? '' : ` ISOLATION LEVEL ${isolation.toUpperCase()}`
  return `BEGIN${level}; SET LOCAL concordat.branch = '${gid}'`
}

const BRANCH = `current_setting('concordat.branch', true) AS branch`
const IDENTIFY = `SELECT pg_current_xact_id_if_assigned()::text AS xid, ${BRANCH}`
/** Assigns an xid to a branch that wrote nothing, so that it can be prepared and its outcome determined later. */
const IDENTIFY_ASSIGNED = `SELECT pg_current_xact_id()::text AS xid, ${BRANCH}`

/** All databases of the server share its slots for prepared transactions. */
export const SLOTS = `current_setting('max_prepared_transactions')::int AS max,
  (SELECT count(*) FROM pg_prepared_xacts)::int AS used`

const READ_ONLY: PrepareResult = { kind: 'readOnly' }

interface Parts<Client> {
  readonly profile: ServerProfile
  readonly gid: Gid
  readonly queue: StatementQueue
  readonly access: Access<DriverSession<Client>>
  readonly held: DriverSession<Client>
  readonly client: Client
  readonly slots?: PreparedSlotGate | undefined
  /** Reads what `SLOTS` selects. */
  readonly slotsOf: (row: Readonly<Record<string, unknown>>) => PreparedSlots
  readonly prepareObstacle: (held: DriverSession<unknown>) => Promise<string | undefined>
  readonly phaseTwo: PostgresDriver<Client> | undefined
  /** Undefined if the branch writes no witness row. */
  readonly witness: PostgresWitness | undefined
}

/** A branch in PostgreSQL: BEGIN … PREPARE TRANSACTION … COMMIT PREPARED. */
export function postgresBranch<Client>(parts: Parts<Client>): BranchSession<Client> {
  const { gid, client, queue, access, held, profile, slots, phaseTwo } = parts
  const steps = new PostgresSteps(parts)
  return new BranchLifecycle({
    gid,
    client,
    queue,
    access,
    held,
    steps,
    hasServerSessionId: profile.hasServerSessionId,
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
  readonly #resetRole: string
  readonly #disown: string
  readonly prepareObstacle: Parts<unknown>['prepareObstacle']
  readonly #withPosition: string
  /** False behind a proxy, where each transaction may run in a different backend or on a different server. */
  readonly #cachesPosition: boolean
  readonly #writesWitness: boolean
  readonly #gate: PreparedSlotGate | undefined
  readonly #slotsOf: Parts<unknown>['slotsOf']

  constructor({ access, gid, queue, profile, witness, slots, slotsOf, prepareObstacle }: Parts<unknown>) {
    const { role, hasServerSessionId, withPosition } = profile
    this.#gate = slots
    this.#slotsOf = slotsOf
    this.#resource = access.resource
    this.#gid = gid
    this.#queue = queue
    const disown = `SET CONSTRAINTS ALL IMMEDIATE; SET LOCAL role = ${literal(role)}`
    // The application's own role may not write the row.
    this.#resetRole = disown
    this.prepareObstacle = prepareObstacle
    this.#disown = witness === undefined ? disown : `${disown}; ${witness.insertion(gid)}`
    this.#withPosition = withPosition
    this.#cachesPosition = hasServerSessionId && withPosition === WITH_POSITION
    this.#writesWitness = witness !== undefined
  }

  prepare(held: DriverSession<unknown>): Promise<PrepareResult> {
    const { mayHaveWritten, affectsOthers } = this.#queue.work
    return mayHaveWritten || affectsOthers ? this.#prepareNow(held) : this.#prepareUnlessRead(held)
  }

  async isReadOnly(held: DriverSession<unknown>): Promise<boolean> {
    const { mayHaveWritten, affectsOthers } = this.#queue.work
    return !mayHaveWritten && !affectsOthers && this.#identify(await held.run(IDENTIFY)).xid === undefined
  }

  explainPrepare(refusal: unknown): Error {
    return explainPrepare(this.#resource, this.#gid, refusal)
  }

  insertCommitRow(held: DriverSession<unknown>, table: string, row: CommitRow): Promise<InsertResult> {
    return insertCommitRow(held.run, this.#gid, this.#resetRole, table, row)
  }

  async commitOnePhase(held: DriverSession<unknown>): Promise<Error | undefined> {
    const reply = await withCrashPoints('one-phase', this.#gid, this.#resource, () => held.run(`${IDENTIFY}; COMMIT`))
    if (!this.#identify(reply).isOurs) {
      return new BranchOutcomeUnknownError(this.#gid, { cause: new BranchEscapedError(this.#gid) })
    }
    return reply.command === 'COMMIT' ? undefined : new BranchAbortedError(this.#gid)
  }

  async find(session: DriverSession<unknown>): Promise<PrepareResult | undefined> {
    const found = await findPrepared(session.run, this.#gid)
    if (found === undefined) return undefined
    const place = (await session.run(`SELECT 1${this.#withPosition}`)).rows[0]?.place
    return this.#voteCommit(found.xid, place)
  }

  finish(session: DriverSession<unknown>, verb: PhaseTwoVerb): Promise<SettleResult> {
    return endPrepared(session.run, verb, this.#gid, this.#resource)
  }

  async rollBack(held: DriverSession<unknown>): Promise<void> {
    if (held.lost === undefined) await held.run('ROLLBACK')
  }

  /**
   * Reads the xid and prepares in one round trip. The role that is current at PREPARE owns the branch, and only it may
   * end it. So a role that the application set (SET LOCAL ROLE) is reset first. Deferred triggers fire before that,
   * because until PostgreSQL 18 they run as the role that is current when they fire.
   */
  async #prepareNow(held: DriverSession<unknown>): Promise<PrepareResult> {
    const identify = this.#queue.work.affectsOthers ? IDENTIFY_ASSIGNED : IDENTIFY
    const withPosition = this.#cachesPosition ? WITH_CACHED_POSITION : this.#withPosition
    const countsSlots = this.#gate?.isDue === true
    const text = `${identify}${countsSlots ? `, ${SLOTS}` : ''}${withPosition}; ${this.#disown}; PREPARE TRANSACTION '${this.#gid}'`
    const reply = await withCrashPoints('prepare', this.#gid, this.#resource, () => held.run(text))
    if (countsSlots && reply.rows[0] !== undefined) this.#gate?.update(this.#slotsOf(reply.rows[0]))
    const { xid, isOurs, place: reported } = this.#identify(reply)
    const isPrepared = reply.command.startsWith('PREPARE')
    if (!isOurs) {
      if (isPrepared) await this.#dropPrepared(held)
      return aborted(new BranchEscapedError(this.#gid))
    }
    // In a failed transaction PREPARE raises no error: it answers ROLLBACK.
    if (!isPrepared) return aborted(new BranchAbortedError(this.#gid))
    if (xid !== undefined) {
      return this.#voteCommit(xid, this.#cachesPosition && reported === null ? await cachePosition(held) : reported)
    }
    // No xid: nothing was written (an UPDATE of no rows), so the empty prepared transaction can be rolled back.
    return (await this.#dropPrepared(held)) ? READ_ONLY : { kind: 'commit', evidence: undefined }
  }

  /** Only SELECTs so far: most of these branches end here with a plain COMMIT. */
  async #prepareUnlessRead(held: DriverSession<unknown>): Promise<PrepareResult> {
    const { xid, isOurs } = this.#identify(await held.run(IDENTIFY))
    if (!isOurs) return aborted(new BranchEscapedError(this.#gid))
    if (xid !== undefined) return this.#prepareNow(held)
    const { command } = await held.run('COMMIT')
    return command === 'COMMIT' ? READ_ONLY : aborted(new BranchAbortedError(this.#gid))
  }

  #voteCommit(xid: string, place: unknown): PrepareResult {
    const evidence = evidenceToken(xid, place)
    return { kind: 'commit', evidence: this.#writesWitness ? withWitnessMark(evidence) : evidence }
  }

  #identify(reply: PostgresResult): {
    readonly xid: string | undefined
    readonly isOurs: boolean
    readonly place: unknown
  } {
    const { xid, branch, place } = reply.rows[0] ?? {}
    return { xid: typeof xid === 'string' ? xid : undefined, isOurs: branch === this.#gid, place }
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
