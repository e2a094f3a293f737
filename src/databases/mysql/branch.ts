import { type Gid, sleep, toError } from '../../base/index.ts'
import type {
  Access,
  BlockerSearch,
  BranchIdentity,
  BranchSession,
  CommitRow,
  CompleteKeyRow,
  InsertResult,
  KeyRow,
  PreparedSlotGate,
  PrepareResult,
  Reservation,
  SettleResult,
  StatementQueue,
  WitnessEntry,
} from '../sql/index.ts'
import {
  BLANK,
  BranchAbortedError,
  BranchLifecycle,
  type BranchSteps,
  type CrashPointStep,
  type PhaseTwoVerb,
  ResourceMisconfiguredError,
  START,
  type StatementRules,
  withCrashPoints,
} from '../sql/index.ts'
import type { BranchLocks } from './branch-locks.ts'
import { insertCommitRow } from './decisions.ts'
import type { MysqlPooledSession } from './driver.ts'
import { isDenied, isRecoverable } from './errors.ts'
import { asOneString, type KeyServer, reserveKey, resultStatement, runTogether } from './keys.ts'
import { unusableTable, type WitnessRow } from './witness.ts'
import { DETACH_MS, endPrepared, findHidden, isListed, xaRecover, xidLiteral } from './xa.ts'

export const MYSQL_STATEMENTS: StatementRules = {
  // The server refuses most of them by itself (1399). ROLLBACK TO SAVEPOINT is fine.
  refused: /^(commit|rollback(?!\s+(?:work\s+)?to\b)|begin|start\s+transaction|xa)\b/i,
  // SELECTs that lock what they read. The lock of GET_LOCK() ends with the branch too, because its session is reset.
  binding: /\bfor\s+(?:update|share)\b|\bin\s+share\s+mode\b|\bget_lock\s*\(/i,
  // LOCAL is a synonym of SESSION here. The other forms may contain any statement or assignment.
  changing: new RegExp(
    String.raw`${START}(?:set${BLANK}(?:local\b|(?:global|persist)\b[^;]*,|statement\b[^;]*\bfor\s+(?:set|use)\b)|execute\s+immediate\b|handler\b)`,
    'i',
  ),
  isWithoutId: (result) => Array.isArray(result) && result[0]?.insertId === 0,
  isRecoverable,
}

interface Own<Client> extends KeyServer {
  readonly gid: Gid
  readonly identity: BranchIdentity
  readonly queue: StatementQueue
  /** Where the branch writes its witness row; undefined if it writes none. */
  readonly witness: WitnessRow | undefined
  /** Called when the witness row could not be written. */
  readonly onNoWitness: () => void
  readonly access: Access<MysqlPooledSession<Client>>
  readonly held: MysqlPooledSession<Client>
  readonly locks: BranchLocks
  /** Set if the server would not keep a prepared branch. */
  readonly whyNotPrepare: string | undefined
}

interface Parts<Client> extends Own<Client> {
  readonly blockers: BlockerSearch
  readonly slots?: PreparedSlotGate | undefined
  /**
   * Whether to write the witness row at once. MariaDB identifies the holder of a share lock only for transactions that
   * have written, and at SERIALIZABLE every read takes one.
   */
  readonly writesRowFirst: boolean
}

/** A branch in MySQL or MariaDB: XA START … XA END, XA PREPARE … XA COMMIT. */
export async function mysqlBranch<Client>(parts: Parts<Client>): Promise<BranchSession<Client>> {
  const { gid, queue, access, held, hasServerSessionId, slots, blockers } = parts
  const lendable = held.lend(queue)
  const guard = (): Client => held.guarded(lendable)
  const steps = new MysqlSteps(parts)
  // After a failure the row is tried again at the commit.
  if (parts.writesRowFirst) await steps.writeWitness(held, 'either')
  const lifecycle = new BranchLifecycle({
    gid,
    queue,
    access,
    held,
    hasServerSessionId,
    slots,
    blockers,
    guard,
    lendable,
    steps,
  })
  return Object.assign(lifecycle, { unpreparedLocks: parts.locks, escapesOnAbort: () => escapesOnAbort(queue, held) })
}

/** It takes a turn in the queue, so that a rollback waits for it. After the branch's end, only a lost session leaves a doubt. */
async function escapesOnAbort(queue: StatementQueue, held: MysqlPooledSession<unknown>): Promise<boolean> {
  if (queue.statements === 0) return false
  let escapes: boolean | undefined
  const send = async (): Promise<void> => {
    escapes = await held.escapesOnAbort()
  }
  await queue.run({ text: 'DO', send, commandsOf: () => ['SELECT'], isOfScope: true }, 'guest').catch(() => {})
  return escapes ?? held.mayHideEscape()
}

/**
 * The preparing session is held until phase two: MariaDB accepts XA COMMIT from no other session while that one is
 * open. A branch that sent statements never votes readOnly, even when all were SELECTs: a function in them may have
 * written.
 */
class MysqlSteps implements BranchSteps<MysqlPooledSession<unknown>> {
  readonly sessionOwnsBranch = true
  readonly #own: Own<unknown>
  readonly #xid: string
  #hasRow = false
  /** Then the commit row is the evidence, and no witness row is needed. */
  #isDeciding = false
  /** Stores the result of the branch's idempotency key. */
  #result: string | undefined

  constructor(own: Own<unknown>) {
    this.#own = own
    this.#xid = xidLiteral(own.identity)
  }

  async prepare(held: MysqlPooledSession<unknown>): Promise<PrepareResult> {
    const { whyNotPrepare, access, identity, isMariadb, hasServerSessionId } = this.#own
    if (whyNotPrepare !== undefined)
      return { kind: 'abort', cause: new ResourceMisconfiguredError(access.resource, whyNotPrepare) }
    const hidden = held.hiddenRollbacks && (await held.hiddenRollbacks.find())
    if (hidden !== undefined) return { kind: 'abort', cause: hidden }
    const prepare = `XA PREPARE ${this.#xid}`
    // A proxy may take MariaDB's compound statement for the beginning of a transaction.
    if (held.allowsMultipleStatements || (isMariadb && hasServerSessionId)) {
      // The server stops at the first error, so a prepared branch has its witness row.
      const statements = [this.#witnessInsertion('prepared'), this.#result, `XA END ${this.#xid}`, prepare]
      const text = asOneString(
        held,
        statements.filter((each) => each !== undefined),
      )
      await withCrashPoints('prepare', identity.txid, access.resource, () => held.run(text))
    } else {
      const failure = await this.writeWitness(held, 'prepared')
      // Nothing was prepared, so the branch is not in doubt: its writes are rolled back with the session.
      if (failure !== undefined) return { kind: 'abort', cause: failure }
      await this.#endThen('prepare', held, prepare)
    }
    this.#own.locks.warnIfReleased()
    return this.#voteCommit()
  }

  promiseWitness(): boolean {
    const { witness, queue, locks } = this.#own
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
    this.#own.locks.noteChange()
    return reserveKey(held, this.#own, table, row)
  }

  storeResult(table: string, row: CompleteKeyRow): void {
    this.#result = resultStatement(table, row)
  }

  async commitOnePhase(held: MysqlPooledSession<unknown>): Promise<undefined> {
    const hidden = held.hiddenRollbacks && (await held.hiddenRollbacks.find())
    if (hidden !== undefined) throw new BranchAbortedError(this.#own.gid, { cause: hidden })
    const cause =
      this.#own.queue.work.mayHaveWritten && !this.#isDeciding ? await this.writeWitness(held, 'alone') : undefined
    if (cause !== undefined) throw new BranchAbortedError(this.#own.gid, { cause })
    await this.#endThen('one-phase', held, `XA COMMIT ${this.#xid} ONE PHASE`)
  }

  async wasCommitted(session: MysqlPooledSession<unknown>): Promise<boolean | undefined> {
    const { gid, witness } = this.#own
    // P9: `session` may lead to a copy or a lagging standby, which lacks the row. Only the inquiry notices that.
    return this.#hasRow && !this.#isDeciding ? witness?.table.awaitEnd(session.run, gid) : undefined
  }

  async find(session: MysqlPooledSession<unknown>): Promise<PrepareResult | undefined> {
    const listed = isListed(await xaRecover(session.run), this.#own.gid)
    return listed ? this.#voteCommit() : undefined
  }

  finish(session: MysqlPooledSession<unknown>, verb: PhaseTwoVerb): Promise<SettleResult> {
    const { held, identity, access } = this.#own
    return session === held ? endPrepared(session.run, verb, identity, access.resource) : this.#finishIn(session, verb)
  }

  async rollBack(held: MysqlPooledSession<unknown>): Promise<void> {
    // Fails when the branch has ended already, or was chosen as a deadlock's victim (1399, 1614): XA ROLLBACK decides.
    await held.run(`XA END ${this.#xid}`).catch(() => {})
    await held.run(`XA ROLLBACK ${this.#xid}`)
  }

  /** @returns why the row could not be written */
  async writeWitness(held: MysqlPooledSession<unknown>, commit: WitnessEntry['commit']): Promise<Error | undefined> {
    const insertion = this.#witnessInsertion(commit)
    if (insertion === undefined) return undefined
    try {
      await held.run(insertion)
      this.#hasRow = true
      return undefined
    } catch (error) {
      return this.#explainNoRow(error)
    }
  }

  /** Undefined if the branch has its row, or writes none. */
  #witnessInsertion(commit: WitnessEntry['commit']): string | undefined {
    const { gid, identity, witness } = this.#own
    return this.#hasRow ? undefined : witness?.table.insertion(gid, identity, commit)
  }

  #explainNoRow(error: unknown): Error {
    const { witness, access, onNoWitness } = this.#own
    if (witness === undefined) return toError(error)
    onNoWitness()
    return isDenied(error) ? unusableTable(access.resource, witness.table, error) : toError(error)
  }

  /** Phase two in another session, while the server may still be closing the preparing one. */
  async #finishIn({ run }: MysqlPooledSession<unknown>, verb: PhaseTwoVerb): Promise<SettleResult> {
    const { identity, access, witness, isMariadb } = this.#own
    if (isMariadb) await sleep(access.clock, DETACH_MS)
    const result = await endPrepared(run, verb, identity, access.resource)
    if (result.kind !== 'done' || witness === undefined) return result
    const hidden = await findHidden(run, access.resource, witness.table, [identity])
    if (hidden !== undefined) throw hidden
    return result
  }

  #voteCommit(): PrepareResult {
    return { kind: 'commit', evidence: this.#own.witness?.token }
  }

  /** XA END and the next statement, in one round trip where the connection allows several statements in a string. */
  async #endThen(step: CrashPointStep, held: MysqlPooledSession<unknown>, statement: string): Promise<void> {
    const end = `XA END ${this.#xid}`
    const result = this.#result
    if (!held.allowsMultipleStatements)
      await (result === undefined ? held.run(end) : this.#endAfter(step, held, [result, end]))
    const text = held.allowsMultipleStatements
      ? `${result === undefined ? '' : `${result}; `}${end}; ${statement}`
      : statement
    await withCrashPoints(step, this.#own.identity.txid, this.#own.access.resource, () => held.run(text))
  }

  /** No COMMIT has been sent, so a failure is no unknown outcome. */
  async #endAfter(
    step: CrashPointStep,
    held: MysqlPooledSession<unknown>,
    statements: readonly string[],
  ): Promise<void> {
    await runTogether(held, this.#own, statements).catch((cause: unknown) => {
      throw step === 'prepare' ? cause : new BranchAbortedError(this.#own.gid, { cause })
    })
  }
}
