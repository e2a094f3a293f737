import { type Clock, sleep, toError } from '../../base/index.ts'
import type {
  BranchIdentity,
  CommitRow,
  CompleteKeyRow,
  InsertResult,
  KeyRow,
  PrepareResult,
  Reservation,
  SettleResult,
  StatementQueue,
  WitnessEntry,
} from '../sql/index.ts'
import {
  BranchAbortedError,
  type BranchSteps,
  type CrashPointStep,
  MYSQL_SYNTAX,
  type PhaseTwoVerb,
  ResourceMisconfiguredError,
  refuse,
  type StatementRules,
  withCrashPoints,
} from '../sql/index.ts'
import type { BranchLocks } from './branch-locks.ts'
import { insertCommitRow } from './decisions.ts'
import type { MysqlPooledSession } from './driver.ts'
import { isDenied, isRecoverable } from './errors.ts'
import { asOneString, type KeyServer, reserveKey, resultStatement, runTogether } from './keys.ts'
import type { Row } from './shapes.ts'
import { unusableTable, type WitnessRow } from './witness.ts'
import { DETACH_MS, endPrepared, findHidden, isListed, prepareAndDetach, xaRecover, xidLiteral } from './xa.ts'

export const MYSQL_STATEMENTS: StatementRules = { syntax: MYSQL_SYNTAX, isRecoverable }

const NO_EVIDENCE =
  'it has no witness table, so nothing would show how the branch ends. Set the option witness to true.'

interface Parts extends KeyServer {
  readonly held: MysqlPooledSession<unknown>
  readonly queue: StatementQueue
  readonly identity: BranchIdentity
  readonly clock: Clock
  /** Where the branch writes its witness row; undefined if it writes none. */
  readonly witness: WitnessRow | undefined
  /** Called when the witness row could not be written. */
  readonly onNoWitness: () => void
  readonly locks: BranchLocks
  /** Then every read takes locks. */
  readonly isSerializable: boolean
  readonly detaches: boolean | undefined
  /** Set if the server would not keep a prepared branch. */
  readonly whyNotPrepare: string | undefined
}

/**
 * A branch in MySQL or MariaDB: XA START … XA END, XA PREPARE … XA COMMIT.
 *
 * The preparing session is held until phase two: MariaDB accepts XA COMMIT from no other session while that one is
 * open. A branch that sent statements never votes readOnly, even when all were SELECTs: a function in them may have
 * written. Neither holds with the option `detaches`.
 */
export class MysqlSteps implements BranchSteps<MysqlPooledSession<unknown>> {
  sessionOwnsBranch = true
  hasHiddenWrite = false
  readonly closingMs: number | undefined
  readonly #parts: Parts
  readonly #xid: string
  #hasRow = false
  /** Then the commit row is the evidence, and no witness row is needed. */
  #isDeciding = false
  /** Stores the result of the branch's idempotency key. */
  #result: string | undefined

  constructor(parts: Parts) {
    this.#parts = parts
    this.#xid = xidLiteral(parts.identity)
    this.closingMs = parts.detaches ? DETACH_MS : undefined
  }

  async prepare(held: MysqlPooledSession<unknown>, leavesEvidence: boolean): Promise<PrepareResult> {
    const { queue, identity, isMariadb, hasServerSessionId, witness, locks, detaches, isSerializable } = this.#parts
    const whyNotPrepare =
      this.#parts.whyNotPrepare ?? (leavesEvidence && witness === undefined ? NO_EVIDENCE : undefined)
    if (whyNotPrepare !== undefined)
      return { kind: 'abort', cause: new ResourceMisconfiguredError(queue.resource, whyNotPrepare) }
    const hidden = held.hiddenRollbacks && (await held.hiddenRollbacks.find(this.#parts.queue))
    if (hidden !== undefined) return { kind: 'abort', cause: hidden }
    const prepare = `XA PREPARE ${this.#xid}`
    const { effect } = queue.work
    if (effect === 'calls') this.hasHiddenWrite = !(await locks.wroteNothing())
    // Nothing shows the locks of a function. A view may call one that writes.
    if (effect === 'reads' && !isSerializable && !leavesEvidence && (await locks.wroteNothing()))
      return this.rollBack(held).then(() => ({ kind: 'readOnly' }))
    if (locks.whyNotPrepare !== undefined) return { kind: 'abort', cause: refuse(locks.whyNotPrepare, 'nothing') }
    // A proxy may take MariaDB's compound statement for the beginning of a transaction.
    if (detaches && isMariadb && hasServerSessionId && witness !== undefined) await this.#prepareAndDetach(held)
    else if (held.allowsMultipleStatements || (isMariadb && hasServerSessionId)) {
      // The server stops at the first error, so a prepared branch has its witness row.
      const statements = [this.#witnessInsertion('prepared'), this.#result, `XA END ${this.#xid}`, prepare]
      const text = asOneString(held, statements.filter(Boolean) as string[])
      await withCrashPoints('prepare', identity.txid, queue.resource, () => held.run(text))
    } else {
      const failure = await this.writeWitness('prepared')
      // Nothing was prepared, so the branch is not in doubt: its writes are rolled back with the session.
      if (failure !== undefined) return { kind: 'abort', cause: failure }
      await this.#endThen('prepare', prepare)
    }
    // MySQL detaches unless `xa_detach_on_prepare` is off.
    if (detaches) this.sessionOwnsBranch = held.isInTransaction !== false
    return this.#voteCommit()
  }

  promiseWitness(): boolean {
    const { witness, queue, locks } = this.#parts
    return witness !== undefined && queue.work.mayHaveWritten && !locks.areLostAtPrepare
  }

  explainPrepare(refusal: unknown): Error {
    return this.#hasRow ? toError(refusal) : this.#explainNoRow(refusal)
  }

  insertCommitRow(held: MysqlPooledSession<unknown>, table: string, row: CommitRow): Promise<InsertResult> {
    this.#isDeciding = true
    return insertCommitRow(held, table, row)
  }

  reserveKey(held: MysqlPooledSession<unknown>, table: string, row: KeyRow): Promise<Reservation> {
    this.#parts.locks.noteChange()
    return reserveKey(held, this.#parts, table, row)
  }

  storeResult(table: string, row: CompleteKeyRow): void {
    this.#result = resultStatement(table, row)
  }

  async commitOnePhase(held: MysqlPooledSession<unknown>): Promise<undefined> {
    const hidden = held.hiddenRollbacks && (await held.hiddenRollbacks.find(this.#parts.queue))
    if (hidden !== undefined) throw new BranchAbortedError(this.#parts.queue.gid, { cause: hidden })
    const cause =
      this.#parts.queue.work.mayHaveWritten && !this.#isDeciding ? await this.writeWitness('alone') : undefined
    if (cause !== undefined) throw new BranchAbortedError(this.#parts.queue.gid, { cause })
    await this.#endThen('one-phase', `XA COMMIT ${this.#xid} ONE PHASE`)
  }

  async wasCommitted(session: MysqlPooledSession<unknown>): Promise<boolean | undefined> {
    const { queue, witness } = this.#parts
    // P9: `session` may lead to a copy or a lagging standby, which lacks the row. Only the inquiry notices that.
    return this.#hasRow && !this.#isDeciding ? witness?.table.awaitEnd(session.run, queue.gid) : undefined
  }

  async find(session: MysqlPooledSession<unknown>): Promise<PrepareResult | undefined> {
    const listed = isListed(await xaRecover(session.run), this.#parts.queue.gid)
    return listed ? this.#voteCommit() : undefined
  }

  finish(session: MysqlPooledSession<unknown>, verb: PhaseTwoVerb): Promise<SettleResult> {
    const { held, identity, queue } = this.#parts
    return session === held ? endPrepared(session.run, verb, identity, queue.resource) : this.#finishIn(session, verb)
  }

  async rollBack(held: MysqlPooledSession<unknown>): Promise<void> {
    // Fails when the branch has ended already, or was chosen as a deadlock's victim (1399, 1614): XA ROLLBACK decides.
    await held.run(`XA END ${this.#xid}`).catch(() => {})
    await held.run(`XA ROLLBACK ${this.#xid}`)
  }

  /** It takes a turn in the queue, so that a rollback waits for it. After the branch's end, only a lost session leaves a doubt. */
  async escapesOnAbort(): Promise<boolean> {
    const { held, queue } = this.#parts
    if (queue.statements === 0) return false
    let escapes: boolean | undefined
    const send = async (): Promise<void> => {
      escapes = await held.escapesOnAbort()
    }
    await queue.run({ text: 'DO', send, commandsOf: () => ['SELECT'], isInternal: true, isGuest: true }).catch(() => {})
    return escapes ?? held.mayHideEscape()
  }

  /** @returns why the row could not be written */
  async writeWitness(commit: WitnessEntry['commit']): Promise<Error | undefined> {
    const insertion = this.#witnessInsertion(commit)
    if (insertion === undefined) return undefined
    try {
      await this.#parts.held.run(insertion)
      this.#hasRow = true
      return undefined
    } catch (error) {
      return this.#explainNoRow(error)
    }
  }

  /** Only with a witness row: a branch that has changed nothing must stay attached, so that the server notices that when it detaches. */
  async #prepareAndDetach(held: MysqlPooledSession<unknown>): Promise<void> {
    const statements = [this.#witnessInsertion('prepared'), this.#result, ...prepareAndDetach(this.#xid)]
    const send = () => held.run(`BEGIN NOT ATOMIC ${statements.filter(Boolean).join('; ')}; END`)
    const [rows] = await withCrashPoints('prepare', this.#parts.identity.txid, this.#parts.queue.resource, send)
    // Without the privilege BINLOG REPLAY this fails, and the session is closed.
    if (String((rows?.[0] as Row | undefined)?.id) !== held.id) held.beforeRelease(`SET pseudo_thread_id = ${held.id}`)
  }

  /** Undefined if the branch has its row, or writes none. */
  #witnessInsertion(commit: WitnessEntry['commit']): string | undefined {
    const { queue, identity, witness } = this.#parts
    return this.#hasRow ? undefined : witness?.table.insertion(queue.gid, identity, commit)
  }

  #explainNoRow(error: unknown): Error {
    const { witness, queue, onNoWitness } = this.#parts
    if (witness === undefined) return toError(error)
    onNoWitness()
    return isDenied(error) ? unusableTable(queue.resource, witness.table, error) : toError(error)
  }

  /** Phase two in another session, while the server may still be closing the preparing one. */
  async #finishIn({ run }: MysqlPooledSession<unknown>, verb: PhaseTwoVerb): Promise<SettleResult> {
    const { identity, queue, clock, witness, isMariadb } = this.#parts
    if (isMariadb) await sleep(clock, DETACH_MS)
    const result = await endPrepared(run, verb, identity, queue.resource)
    if (result.kind !== 'done' || witness === undefined) return result
    const hidden = await findHidden(run, queue.resource, witness.table, [identity])
    if (hidden !== undefined) throw hidden
    return result
  }

  #voteCommit(): PrepareResult {
    return { kind: 'commit', evidence: this.#parts.witness?.token }
  }

  /** XA END and the next statement, in one round trip where the connection allows several statements in a string. */
  async #endThen(step: CrashPointStep, statement: string): Promise<void> {
    const { held, queue, identity } = this.#parts
    const ending = [this.#result, `XA END ${this.#xid}`].filter((each) => each !== undefined)
    if (!held.allowsMultipleStatements && this.#result === undefined) await held.run(ending[0]!)
    else if (!held.allowsMultipleStatements)
      await runTogether(held, this.#parts, ending).catch((cause: unknown) => {
        // No COMMIT has been sent, so a failure is no unknown outcome.
        throw step === 'prepare' ? cause : new BranchAbortedError(queue.gid, { cause })
      })
    const text = held.allowsMultipleStatements ? [...ending, statement].join('; ') : statement
    await withCrashPoints(step, identity.txid, queue.resource, () => held.run(text))
  }
}
