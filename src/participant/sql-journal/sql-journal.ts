import { type Gid, makeGid, parseGid, sleep, toError, txidTimeMs, warn } from '../../base/index.ts'
import type { LocalEnd, LocalTransaction } from '../../databases/local/index.ts'
import { ambience, detached, escapeIn } from '../../databases/sql/index.ts'
import type { Decision, Vote } from '../../protocol/index.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'
import { type BranchEnd, VOTE_OF } from '../endpoint/local-participant.ts'
import { BranchOverError, branchOver } from '../service/errors.ts'
import {
  type BranchState,
  type BranchTimeouts,
  isOver,
  type Journal,
  type RecordedVote,
  type SharedEntry,
} from '../service/journal.ts'
import { JournalTable } from './dialect.ts'
import { JournalPruner, type SqlJournalParts } from './journal-pruner.ts'

/** How long a caller with failed work waits until the branch is marked abort-only, unless the work has escaped. */
const REFUSE_MS = 2_000
/** The pause between attempts to store an escape. */
const RETRY_MS = 100

/**
 * A journal in the service's own database, shared by all its instances. Each branch is a row. Every step changes the
 * row and does the service's work in one local transaction:
 *
 * 1. Each step first locks the row, or inserts it, which waits in the same way. Once it has the lock, every earlier
 *    step has committed or never will, even if its answer was lost or its instance hangs.
 * 2. The row's state tells a step what is left to do, so a repeated step does nothing.
 * 3. Without a row, the branch has done nothing, or has ended and was forgotten (journal-pruner.ts). Open branches are
 *    never forgotten.
 */
export class SqlJournal<Sql> implements Journal<Sql> {
  readonly isShared = true
  readonly spaceLow = false
  readonly found: readonly SharedEntry[]
  readonly #parts: SqlJournalParts<Sql>
  readonly #table: JournalTable
  readonly #pruner: JournalPruner

  private constructor(parts: SqlJournalParts<Sql>, table: JournalTable, found: readonly SharedEntry[]) {
    this.#parts = parts
    this.#table = table
    this.found = found
    this.#pruner = new JournalPruner(parts)
    this.#pruner.start()
  }

  /** @throws ResourceUnavailableError, and other errors of the database */
  static async open<Sql>(parts: SqlJournalParts<Sql>): Promise<SqlJournal<Sql>> {
    const table = new JournalTable(parts.dialect, parts.owner)
    return new SqlJournal(parts, table, entriesOf(await parts.database.run([table.open()], parts.localMs)))
  }

  /** Does nothing: work() inserts the row. */
  async join(): Promise<void> {}

  async work<T>(key: BranchKey, timeouts: BranchTimeouts, work: (sql: Sql) => Promise<T> | T): Promise<T> {
    let hasNoRow = false
    try {
      return await this.#transact(key, timeouts.workMs, async (transaction) => {
        await transaction.run(this.#table.insert(key, 'joined', timeouts.dueInMs))
        const state = await this.#lock(transaction, key)
        if (state === undefined) hasNoRow = true
        if (state !== 'joined') throw branchOver(key)
        return { kind: 'commit', value: await work(await transaction.client()) }
      })
    } catch (thrown) {
      // The call failed, or its result is unknown. Mark the branch in the row, so that every instance votes abort.
      if (!(thrown instanceof BranchOverError)) await this.#refuseFailedWork(key, thrown, timeouts)
      // A wrong watermark may be the reason: correct it now, so that the next transaction is accepted.
      if (hasNoRow) await this.#pruner.correct().catch(() => {})
      throw thrown
    }
  }

  async vote(
    key: BranchKey,
    limitMs: number,
    ask: (sql: Sql) => Promise<Vote>,
    isWanted: () => boolean,
  ): Promise<RecordedVote | undefined> {
    try {
      const verdict = await this.#transact<RecordedVote | undefined | 'refuse'>(key, limitMs, async (transaction) => {
        const state = await this.#lockOrEnd(transaction, key)
        if (state !== 'joined') return { kind: 'commit', value: await this.#recordedVote(transaction, key, state) }
        const vote = await ask(await transaction.client())
        if (!isWanted()) return { kind: 'rollBack', value: undefined }
        if (vote === 'abort') return { kind: 'rollBack', value: 'refuse' }
        const next = vote === 'commit' ? 'prepared' : 'readOnly'
        return { kind: 'commit', last: this.#table.update(key, next), value: verdictOf(next) }
      })
      return verdict === 'refuse' ? await this.#refuse(key, limitMs) : verdict
    } catch (thrown) {
      if (this.#parts.database.isTransient(thrown)) throw thrown
      const hasEscaped = this.#warnIfEscaped(key, thrown)
      this.#parts.owner.logger.info(
        { gid: key.gid, err: toError(thrown) },
        'prepare failed and was rolled back, so the branch votes abort',
      )
      return hasEscaped ? { ...(await this.#storeEscape(key, limitMs)), hasEscaped } : this.#refuse(key, limitMs)
    }
  }

  end(key: BranchKey, decision: Decision, carryOut: (sql: Sql) => Promise<BranchEnd>): Promise<BranchEnd | 'lost'> {
    return this.#transact<BranchEnd | 'lost'>(key, this.#parts.localMs, async (transaction) => {
      const state = await (decision === 'commit' ? this.#lock(transaction, key) : this.#lockOrEnd(transaction, key))
      if (state !== undefined && isOver(state)) return { kind: 'commit', value: state }
      if (state === undefined) {
        const [row] = await transaction.run(this.#pruner.selectMeta)
        const isForgotten = txidTimeMs(key.txid) <= Number(row?.forgotten_ms)
        return { kind: 'commit', value: isForgotten ? 'committed' : 'lost' }
      }
      // P4: a vote is in the row before it is sent. If it is missing at a commit, the database lost it, and the work of
      // prepare too.
      if (state !== 'prepared' && decision === 'commit') return { kind: 'commit', value: 'lost' }
      const end = await carryOut(await transaction.client())
      return { kind: 'commit', last: this.#table.update(key, end), value: end }
    }).catch((thrown: unknown) => {
      this.#warnIfEscaped(key, thrown)
      throw thrown
    })
  }

  async open(): Promise<{ readonly entries: readonly SharedEntry[]; readonly isComplete: boolean }> {
    const { database, localMs, owner } = this.#parts
    const entries = entriesOf(await database.run([this.#table.open()], localMs))
    return { entries, isComplete: entries.length < owner.openMax }
  }

  async close(): Promise<void> {
    this.#pruner.stop()
  }

  /** No caller receives the error of a handler, so without a logger this becomes a process warning. */
  #warnIfEscaped({ gid }: BranchKey, thrown: unknown): boolean {
    const err = escapeIn(thrown)
    if (err !== undefined) warn(this.#parts.owner.logger, { gid, err }, `${err.code}: ${err.message}`)
    return err !== undefined
  }

  /** Stores a vote to abort, unless the branch has voted or ended. P10: every instance then votes with the escape, if there is one. */
  #refuse(key: BranchKey, limitMs: number, hasEscaped = false): Promise<RecordedVote> {
    return this.#transact(key, limitMs, async (transaction) => {
      const state = await this.#lockOrEnd(transaction, key)
      if (hasEscaped) await transaction.run(this.#table.insertEscape(key))
      if (state !== 'joined') return { kind: 'commit', value: await this.#recordedVote(transaction, key, state) }
      return { kind: 'commit', last: this.#table.update(key, 'refused'), value: verdictOf('refused') }
    })
  }

  async #recordedVote(
    transaction: LocalTransaction<Sql>,
    key: BranchKey,
    state: Exclude<BranchState, 'joined'>,
  ): Promise<RecordedVote> {
    const verdict = verdictOf(state)
    const hasEscaped = verdict.vote === 'abort' && (await transaction.run(this.#table.selectEscape(key))).length > 0
    return hasEscaped ? { ...verdict, hasEscaped } : verdict
  }

  /** P10: an escape may have committed the row as `joined`, so without the mark an instance could vote commit. Tries for `limitMs`. */
  async #storeEscape(key: BranchKey, limitMs: number): Promise<RecordedVote> {
    const { database, owner } = this.#parts
    const { clock } = owner
    const dueMs = clock.monotonicMs() + limitMs
    for (let leftMs = limitMs; ; leftMs = Math.max(1, Math.ceil(dueMs - clock.monotonicMs()))) {
      try {
        return await this.#refuse(key, leftMs, true)
      } catch (thrown) {
        if (!database.isTransient(thrown) || clock.monotonicMs() + RETRY_MS >= dueMs) throw thrown
      }
      await sleep(clock, RETRY_MS)
    }
  }

  async #refuseFailedWork(key: BranchKey, failure: unknown, { dueInMs }: BranchTimeouts): Promise<void> {
    try {
      await (escapeIn(failure) === undefined ? this.#refuse(key, REFUSE_MS) : this.#storeEscape(key, dueInMs))
    } catch (thrown) {
      const { logger } = this.#parts.owner
      logger.warn(
        { gid: key.gid, err: toError(thrown) },
        'failed work could not be recorded in the journal; the branch may still vote commit without it',
      )
    }
  }

  #transact<T>(
    { gid }: BranchKey,
    limitMs: number,
    work: (transaction: LocalTransaction<Sql>) => Promise<LocalEnd<T>>,
  ): Promise<T> {
    const transact = (): Promise<T> =>
      this.#parts.database.transact(gid as Gid, Math.min(limitMs, this.#parts.localMs), work)
    // A transaction that begins in `outside()` may use its own client.
    return ambience() === 'outside' ? detached(transact) : transact()
  }

  async #lock(transaction: LocalTransaction<Sql>, key: BranchKey): Promise<BranchState | undefined> {
    return (await transaction.run(this.#table.lock(key)))[0]?.state as BranchState | undefined
  }

  /**
   * Locks the row and returns its state. Without a row, inserts an aborted one, so that no later call or vote can
   * succeed.
   */
  async #lockOrEnd(transaction: LocalTransaction<Sql>, key: BranchKey): Promise<BranchState> {
    const state = await this.#lock(transaction, key)
    if (state !== undefined) return state
    await transaction.run(this.#table.insert(key, 'aborted', 0))
    // Before the watermark no row is inserted, because the branch's end was forgotten.
    return (await this.#lock(transaction, key)) ?? 'aborted'
  }
}

function verdictOf(state: Exclude<BranchState, 'joined'>): RecordedVote {
  if (isOver(state)) return { vote: VOTE_OF[state], end: state }
  return { vote: state === 'prepared' ? 'commit' : 'abort' }
}

function entriesOf(rows: readonly Readonly<Record<string, unknown>>[]): readonly SharedEntry[] {
  return rows.flatMap(({ gid, state, due_in_ms, age_ms }) => {
    const parts = parseGid(String(gid))
    if (parts === undefined || makeGid(parts.cluster, parts.txid, parts.branch) !== gid) return []
    const dueInMs = Math.max(0, Number(due_in_ms))
    return [{ txid: parts.txid, branch: parts.branch, state: state as BranchState, dueInMs, ageMs: Number(age_ms) }]
  })
}
