import type { Gid } from '../../../base/index.ts'
import { withWitnessMark } from '../../../protocol/index.ts'
import type {
  Access,
  BlockerSearch,
  BranchSession,
  BranchSteps,
  CommitRow,
  CompleteKeyRow,
  DeferredCommitRow,
  InsertResult,
  KeyRow,
  PhaseTwoVerb,
  PreparedSlotGate,
  PrepareResult,
  Reservation,
  SettleResult,
} from '../../sql/index.ts'
import { BranchAbortedError, BranchLifecycle, withCrashPoints } from '../../sql/index.ts'
import type { DriverSession, PostgresDriver, PostgresResult } from '../driver.ts'
import { explainPrepare } from '../errors.ts'
import { evidenceToken, findPrepared } from '../in-doubt.ts'
import { confirmWait, readDurably, readProbe } from '../standby-wait.ts'
import { cachedPosition, readPosition } from '../wal-position.ts'
import { BranchSender, type SenderParts } from './branch-sender.ts'
import { slotsOf } from './branch-statements.ts'
import { explainForeignCheck } from './foreign-writes.ts'
import { OnePhase } from './one-phase.ts'
import { endPrepared } from './phase-two.ts'

const READ_ONLY: PrepareResult = { kind: 'readOnly' }

interface Parts<Client> extends SenderParts {
  readonly access: Access<DriverSession<Client>>
  readonly held: DriverSession<Client>
  readonly slots?: PreparedSlotGate | undefined
  readonly prepareObstacle: (held: DriverSession<unknown>) => Promise<string | undefined> | undefined
  readonly blockers: BlockerSearch
  readonly phaseTwo: PostgresDriver<Client> | undefined
}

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
  readonly sessionOwnsBranch = false
  readonly #parts: Parts<unknown>
  readonly #sender: BranchSender
  readonly #onePhase: OnePhase
  #hasPromisedWitness = false
  /** Whether a SELECT is known to have written. */
  #hasXid = false
  /** The session that has sent PREPARE, and its probe; see standby-wait.ts. */
  #prepared: { readonly session: DriverSession<unknown>; readonly sync: unknown } | undefined

  constructor(parts: Parts<unknown>) {
    this.#parts = parts
    this.#sender = new BranchSender(parts)
    this.#onePhase = new OnePhase(parts, this.#sender)
  }

  prepare(held: DriverSession<unknown>): Promise<PrepareResult> {
    const prepare = () => (this.#mustPrepare() ? this.#prepareNow(held) : this.#prepareUnlessRead(held))
    return this.#sender.inTransaction(held, prepare, async (cause) => aborted(cause))
  }

  async isReadOnly(held: DriverSession<unknown>): Promise<boolean> {
    if (this.#mustPrepare()) return false
    const ask = async (): Promise<boolean> => {
      const { xid, isOurs } = await this.#sender.identifyReader(held)
      if (!isOurs) throw this.#parts.queue.escape()
      this.#hasXid = xid !== undefined
      return !this.#hasXid
    }
    return this.#sender.inTransaction(held, ask, async () => false)
  }

  prepareObstacle(held: DriverSession<unknown>): Promise<string | undefined> | undefined {
    return this.#parts.prepareObstacle(held)
  }

  promiseWitness(): boolean {
    this.#hasPromisedWitness = this.#parts.statements.witness !== undefined
    return this.#hasPromisedWitness
  }

  rename(gid: Gid): void {
    this.#sender.gid = gid
  }

  explainPrepare(refusal: unknown): Error {
    const { statements, access, queue } = this.#parts
    statements.noteRefusal(refusal)
    return explainForeignCheck(queue, refusal) ?? explainPrepare(access.resource, this.#sender.gid, refusal)
  }

  insertCommitRow(held: DriverSession<unknown>, table: string, row: CommitRow): Promise<InsertResult> {
    return this.#onePhase.insertRow(held, table, row)
  }

  deferCommitRow(table: string, row: CommitRow): DeferredCommitRow | undefined {
    return this.#onePhase.deferRow(table, row)
  }

  commitOnePhase(held: DriverSession<unknown>): Promise<Error | undefined> {
    return this.#onePhase.commit(held)
  }

  reserveKey(held: DriverSession<unknown>, table: string, row: KeyRow): Promise<Reservation> {
    return this.#sender.reserveKey(held, table, row)
  }

  storeResult(table: string, row: CompleteKeyRow): void {
    this.#sender.storeResult(table, row)
  }

  rollBack(held: DriverSession<unknown>): Promise<void> {
    return this.#sender.rollBack(held)
  }

  async find(session: DriverSession<unknown>): Promise<PrepareResult | undefined> {
    const found = await readDurably(session, () => findPrepared(session.run, this.#sender.gid))
    if (found === undefined) return undefined
    const place = (await session.run(`SELECT 1${this.#parts.statements.profile.withPosition}`)).rows[0]?.place
    return this.#voteCommit(found.xid, place)
  }

  finish(session: DriverSession<unknown>, verb: PhaseTwoVerb): Promise<SettleResult> {
    const prepared = this.#prepared
    const pipeline = this.#parts.opening && session.pipeline
    const end = (sync: unknown) =>
      endPrepared(session, verb, this.#sender.gid, this.#parts.access.resource, sync, pipeline)
    // Another session may have another level of messages, which matters only if there is a standby.
    const isKnown = prepared !== undefined && (prepared.session === session || prepared.sync === null)
    return isKnown ? end(prepared.sync) : readProbe(session).then(end)
  }

  #mustPrepare(): boolean {
    const { mayHaveWritten, affectsOthers } = this.#parts.queue.work
    return mayHaveWritten || affectsOthers || this.#hasXid || this.#sender.hasOwnWrites
  }

  /** Only SELECTs so far: most of these branches end here with a plain COMMIT. */
  async #prepareUnlessRead(held: DriverSession<unknown>): Promise<PrepareResult> {
    const sender = this.#sender
    const { xid, isOurs } = await sender.identifyReader(held)
    if (!isOurs) return aborted(this.#parts.queue.escape())
    if (xid !== undefined) return await this.#prepareNow(held)
    const { command } = await held.run('COMMIT')
    return command === 'COMMIT' ? READ_ONLY : aborted(new BranchAbortedError(sender.gid))
  }

  async #prepareNow(held: DriverSession<unknown>): Promise<PrepareResult> {
    const { statements, access, slots } = this.#parts
    const countsSlots = slots?.isDue === true
    const { cancelledWaits } = held
    const send = () => this.#sendPrepare(held, countsSlots)
    const reply = await withCrashPoints('prepare', this.#sender.gid, access.resource, send)
    const row = reply.rows[0]
    if (countsSlots && row !== undefined) slots.update(slotsOf(row))
    const sync = statements.probes.note(row)
    this.#prepared = { session: held, sync }
    const waiting = confirmWait(held, cancelledWaits, sync)
    if (waiting !== undefined) await waiting
    const { xid, isOurs } = this.#sender.identify(reply)
    const isPrepared = reply.command.startsWith('PREPARE')
    if (!isOurs) {
      const escaped = aborted(this.#parts.queue.escape())
      if (isPrepared) await this.#dropPrepared(held)
      return escaped
    }
    // In a failed transaction PREPARE raises no error: it answers ROLLBACK.
    if (!isPrepared) return aborted(new BranchAbortedError(this.#sender.gid))
    // No xid: nothing was written (an UPDATE of no rows), so the empty prepared transaction can be rolled back.
    if (xid === undefined) return (await this.#dropPrepared(held)) ? READ_ONLY : { kind: 'commit', evidence: undefined }
    if (!statements.cachesPosition) return this.#voteCommit(xid, row?.place)
    return this.#voteCommit(xid, cachedPosition(held, row?.lsn) ?? (await readPosition(held)))
  }

  #sendPrepare(held: DriverSession<unknown>, countsSlots: boolean): Promise<PostgresResult> {
    const { statements, queue, ordered } = this.#parts
    const sender = this.#sender
    const assignsXid = queue.work.affectsOthers || this.#hasPromisedWitness || ordered !== undefined
    const probes = statements.probes.isDue(held)
    return sender.send(
      held,
      sender.ending(
        statements.prepare(sender.gid, { hasMarker: sender.marker !== '', assignsXid, countsSlots, probes }),
      ),
    )
  }

  #voteCommit(xid: string, place: unknown): PrepareResult {
    const evidence = evidenceToken(xid, place)
    const hasWitness = this.#parts.statements.witness !== undefined
    return { kind: 'commit', evidence: hasWitness ? withWitnessMark(evidence) : evidence }
  }

  async #dropPrepared(held: DriverSession<unknown>): Promise<boolean> {
    const result = await this.finish(held, 'ROLLBACK').catch(() => undefined)
    return result?.kind === 'done'
  }
}

function aborted(cause: Error): PrepareResult {
  return { kind: 'abort', cause }
}
