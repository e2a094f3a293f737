import type { Gid } from '../../base/index.ts'
import { withWitnessMark } from '../../protocol/index.ts'
import type {
  Access,
  BranchSession,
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
import type { DriverSession, PostgresDriver, PostgresResult } from './driver.ts'
import { explainPrepare } from './errors.ts'
import type { FirstLook } from './first-look.ts'
import { evidenceToken, findPrepared } from './in-doubt.ts'
import { literal, settlePrepared } from './phase-two.ts'
import { KEEP_PLACE, UNKNOWN_PLACE, WITH_KEPT_PLACE, WITH_PLACE } from './wal-position.ts'
import type { PostgresWitness } from './witness.ts'

export const POSTGRES_STATEMENTS: StatementRules = {
  // ROLLBACK TO SAVEPOINT is fine.
  refused: new RegExp(
    `${LEADING}(commit|end|abort|rollback(?!\\s+(?:(?:work|transaction)\\s+)?to\\b)|begin|start\\s+transaction|prepare\\s+transaction)\\b`,
    'i',
  ),
  // Locks that are asked for keep others out. A plain COMMIT would send notifications although the transaction may abort.
  binding: /\block\b|advisory|notify|\bfor\s+(?:no\s+key\s+|key\s+)?(?:update|share)\b/i,
}

/**
 * What begins a branch. SET LOCAL ends with the transaction, so at PREPARE the setting tells whether this is still the
 * transaction that we began: a COMMIT that slipped through, in whatever disguise, can't pass for the branch.
 *
 * It is awaited before the application's first statement is sent. Drivers end every query with a Sync of its own: if this
 * one failed (a cancel that came late), a statement already behind it would commit by itself, and no abort could undo it (P1).
 */
export function openingStatements(gid: Gid, isolation: IsolationLevel | undefined): string {
  const level = isolation === undefined ? '' : ` ISOLATION LEVEL ${isolation.toUpperCase()}`
  return `BEGIN${level}; SET LOCAL concordat.branch = '${gid}'`
}

const BRANCH = `current_setting('concordat.branch', true) AS branch`
const IDENTIFY = `SELECT pg_current_xact_id_if_assigned()::text AS xid, ${BRANCH}`
/** Gives a branch that wrote nothing an xid: then it can be prepared, and its outcome be told later. */
const IDENTIFY_ASSIGNED = `SELECT pg_current_xact_id()::text AS xid, ${BRANCH}`

/** All databases of the server share its places for prepared branches. */
export const SLOTS = `current_setting('max_prepared_transactions')::int AS max,
  (SELECT count(*) FROM pg_prepared_xacts)::int AS used`

const READ_ONLY: PrepareResult = { kind: 'readOnly' }

interface Parts<Client> {
  readonly look: FirstLook
  readonly gid: Gid
  readonly queue: StatementQueue
  readonly access: Access<DriverSession<Client>>
  readonly held: DriverSession<Client>
  readonly client: Client
  readonly slots?: PreparedSlotGate | undefined
  /** Reads what `SLOTS` selects. */
  readonly slotsOf: (row: Readonly<Record<string, unknown>>) => PreparedSlots
  readonly phaseTwo: PostgresDriver<Client> | undefined
  /** Undefined: the branch leaves no row. */
  readonly witness: PostgresWitness | undefined
}

/** A branch in PostgreSQL: BEGIN … PREPARE TRANSACTION … COMMIT PREPARED. */
export function postgresBranch<Client>(parts: Parts<Client>): BranchSession<Client> {
  const { gid, client, queue, access, held, look, slots, phaseTwo } = parts
  const steps = new PostgresSteps(parts)
  return new BranchLifecycle({
    gid,
    client,
    queue,
    access,
    held,
    steps,
    hasServerSessionId: look.hasServerSessionId,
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
  readonly #disown: string
  readonly #withPlace: string
  /** Behind a proxy a session may be another one of the server for each transaction, or of another server. */
  readonly #keepsPlace: boolean
  readonly #leavesRow: boolean
  readonly #gate: PreparedSlotGate | undefined
  readonly #slotsOf: Parts<unknown>['slotsOf']

  constructor({ access, gid, queue, look, witness, slots, slotsOf }: Parts<unknown>) {
    const { role, hasServerSessionId, withPlace } = look
    this.#gate = slots
    this.#slotsOf = slotsOf
    this.#resource = access.resource
    this.#gid = gid
    this.#queue = queue
    const disown = `SET CONSTRAINTS ALL IMMEDIATE; SET LOCAL role = ${literal(role)}`
    // The application's own role may not write the row.
    this.#disown = witness === undefined ? disown : `${disown}; ${witness.insertion(gid)}`
    this.#withPlace = withPlace
    this.#keepsPlace = hasServerSessionId && withPlace === WITH_PLACE
    this.#leavesRow = witness !== undefined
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
    const place = (await session.run(`SELECT 1${this.#withPlace}`)).rows[0]?.place
    return this.#voteCommit(found.xid, place)
  }

  finish(session: DriverSession<unknown>, verb: PhaseTwoVerb): Promise<SettleResult> {
    return settlePrepared(session.run, verb, this.#gid, this.#resource)
  }

  async rollBack(held: DriverSession<unknown>): Promise<void> {
    if (held.lost === undefined) await held.run('ROLLBACK')
  }

  /**
   * One round trip for the xid and PREPARE. The role that is current at PREPARE owns the branch, and only it may end it. So one
   * that the application took for its work (SET LOCAL ROLE) is given up first, and deferred triggers run before that: until
   * PostgreSQL 18 they run as the role that is current then.
   */
  async #prepareNow(held: DriverSession<unknown>): Promise<PrepareResult> {
    const identify = this.#queue.work.affectsOthers ? IDENTIFY_ASSIGNED : IDENTIFY
    const withPlace = this.#keepsPlace ? WITH_KEPT_PLACE : this.#withPlace
    const isLook = this.#gate?.isDue === true
    const text = `${identify}${isLook ? `, ${SLOTS}` : ''}${withPlace}; ${this.#disown}; PREPARE TRANSACTION '${this.#gid}'`
    const reply = await withCrashPoints('prepare', this.#gid, this.#resource, () => held.run(text))
    if (isLook && reply.rows[0] !== undefined) this.#gate?.saw(this.#slotsOf(reply.rows[0]))
    const { xid, isOurs, place: told } = this.#identify(reply)
    const isPrepared = reply.command.startsWith('PREPARE')
    if (!isOurs) {
      if (isPrepared) await this.#dropPrepared(held)
      return aborted(new BranchEscapedError(this.#gid))
    }
    // In a failed transaction PREPARE raises no error: it answers ROLLBACK.
    if (!isPrepared) return aborted(new BranchAbortedError(this.#gid))
    if (xid !== undefined) {
      return this.#voteCommit(xid, this.#keepsPlace && told === null ? await keepPlace(held) : told)
    }
    // No xid: nothing was written (an UPDATE of no rows), so the empty prepared transaction can go.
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
    return { kind: 'commit', evidence: this.#leavesRow ? withWitnessMark(evidence) : evidence }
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
    const result = await settlePrepared(held.run, 'ROLLBACK', this.#gid, this.#resource).catch(() => undefined)
    return result?.kind === 'done'
  }
}

/** The first branch of a session. It is prepared already, so an error here is no refusal of it. */
async function keepPlace(held: DriverSession<unknown>): Promise<unknown> {
  const reply = await held.run(KEEP_PLACE).catch(() => undefined)
  return reply?.rows[0]?.place ?? UNKNOWN_PLACE
}

function aborted(cause: Error): PrepareResult {
  return { kind: 'abort', cause }
}
