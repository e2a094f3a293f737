import { hit, RecentMap } from '../../base/index.ts'
import { checkEager } from '../../client/index.ts'
import { escapeIn } from '../../databases/sql/index.ts'
import { type BranchTicket, type CastVote, type Decision, ESCAPED, type Vote } from '../../protocol/index.ts'
import { IN_DOUBT_LISTED_MAX } from '../../protocol/wire/index.ts'
import { type BranchKey, branchKey } from '../endpoint/branch-key.ts'
import { type BranchEnd, type LocalParticipant, type SendPoints, VOTE_OF } from '../endpoint/local-participant.ts'
import { BranchRecovery } from './branch-recovery.ts'
import { BranchTable, OpenBranch } from './branch-table.ts'
import { branchOver, participantBusy, wrongTicket } from './errors.ts'
import { HandlerCalls } from './handler-calls.ts'
import type { BranchTimeouts } from './journal.ts'
import type { BranchManagerParts } from './options.ts'

/**
 * Manages the branches of one instance: joins them, votes, and carries out decisions.
 *
 * 1. P4: a vote is sent only after it is on disk, and never changes.
 * 2. `commit` and `abort` are called only on a decision of the coordinators, never on this instance's own initiative,
 *    because another instance may have voted for the same branch.
 * 3. At most one handler at a time works on a branch of this instance.
 */
export class BranchManager implements LocalParticipant {
  readonly points: SendPoints = {
    vote: ['service.vote.durable', 'service.vote.sent'],
    ack: ['service.ended.durable', 'service.ack.sent'],
  }
  readonly table: BranchTable
  readonly parts: BranchManagerParts
  readonly #calls: HandlerCalls
  readonly #recovery: BranchRecovery
  /** Branches of other instances for which one PREPARE has arrived. */
  readonly #seenOnce: RecentMap<string, true>
  #isClosing = false

  constructor(parts: BranchManagerParts) {
    this.parts = parts
    this.#calls = new HandlerCalls(parts)
    this.#seenOnce = new RecentMap(parts.options.openMax)
    this.table = new BranchTable(parts.options.endedMax)
    this.#recovery = new BranchRecovery(parts, this.table)
    hit('service.start.journal-read')
  }

  /** Whether this instance can answer PREPARE for the branch. */
  mayVote(gid: string): boolean {
    const isHere = this.table.open(gid) !== undefined || this.table.endOf(gid) !== undefined
    return isHere || (this.parts.journal.isShared && this.parts.isAskedAlone)
  }

  /**
   * Runs a call's work for a branch. First records the branch on disk, so that its outcome is looked up after a crash.
   * PREPARE and decisions wait until the work has ended; otherwise its changes could be left behind.
   */
  async work<T>(ticket: BranchTicket, work: (key: BranchKey, sql: unknown) => Promise<T> | T): Promise<T> {
    const { journal, options } = this.parts
    const workMs = Math.min(ticket.timeoutMs, options.ticketMaxMs)
    const timeouts: BranchTimeouts = { workMs, dueInMs: workMs + options.joinedSlackMs }
    const open = this.#join(ticket, timeouts)
    return open.run(async () => {
      try {
        await open.joined
        if (open.decision !== undefined) throw branchOver(open.key)
        return await journal.work(open.key, timeouts, async (sql) =>
          checkEager('the callback of work()', await work(open.key, sql)),
        )
      } catch (thrown) {
        if (escapeIn(thrown) !== undefined) open.evidence = ESCAPED
        await this.#markAbortOnly(open)
        throw thrown
      }
    })
  }

  /** Durably marks the branch abort-only before the caller sees the error, because the caller might swallow it. */
  async #markAbortOnly(open: OpenBranch): Promise<void> {
    const isRecorded = open.isAbortOnly || open.decision !== undefined
    open.isAbortOnly = true
    const { journal } = this.parts
    if (isRecorded || journal.refuse === undefined) return
    // A failed journal is reported through `failed`.
    await journal.refuse(open.key).catch(() => undefined)
  }

  async vote(key: BranchKey, limitMs: number): Promise<CastVote | undefined> {
    const end = this.table.endOf(key.gid)
    if (end !== undefined) return { vote: VOTE_OF[end] }
    if (this.#isClosing) return undefined
    const open = this.table.open(key.gid) ?? this.#openShared(key)
    if (open === undefined) return undefined
    open.isAsked = true
    const worked = open.drain()
    const vote = open.vote ?? (await open.run(() => worked.then(() => this.#prepare(open, limitMs))))
    return vote === undefined ? undefined : { vote, evidence: open.evidence }
  }

  async decide(key: BranchKey, decision: Decision, isForgotten: boolean): Promise<BranchEnd | 'lost' | undefined> {
    const known = this.table.endOf(key.gid)
    // After an unknown end, ask the service again: it may know more by now.
    if (known !== undefined && !(known === 'unknown' && decision === 'commit')) return known
    if (this.#isClosing) return undefined
    const open = this.table.open(key.gid) ?? this.#adopt(key)
    if (open === undefined || open.decision !== undefined) return undefined
    open.decision = decision
    await open.drain()
    return this.table.endOf(key.gid) ?? this.#carryOut(open, decision, isForgotten)
  }

  inDoubt(): Iterable<OpenBranch> {
    return this.table.all()
  }

  held(): ReturnType<LocalParticipant['held']> {
    const all = [...this.table.all()]
    const held = all.filter(({ phase, vote }) => phase === 'ending' || (phase === 'voted' && vote !== 'abort'))
    // An overdue branch normally ends within seconds. If it stays, it is an orphan.
    const nowMs = this.parts.clock.monotonicMs()
    const overdue = all.filter(
      ({ phase, vote, dueMs }) => (phase === 'joined' || (phase === 'voted' && vote === 'abort')) && dueMs <= nowMs,
    )
    // The journal stores no times, and only the service's database knows the locks.
    const list = (branches: readonly OpenBranch[]) =>
      branches
        .slice(0, IN_DOUBT_LISTED_MAX)
        .map(({ key: { txid, branch } }) => ({ txid, branch, ageMs: undefined, holds: undefined }))
    return { count: held.length, branches: list(held), ...(overdue.length > 0 && { unvoted: list(overdue) }) }
  }

  /** Refuses new work and stops retrying handlers. */
  stop(): void {
    this.#isClosing = true
    this.#calls.stop()
    this.#recovery.stop()
  }

  close(): Promise<void> {
    return this.parts.journal.close()
  }

  #join(ticket: BranchTicket, { dueInMs }: BranchTimeouts): OpenBranch {
    const { clusterId, name, options, journal, clock } = this.parts
    if (ticket.cluster !== clusterId || ticket.participant !== name) throw wrongTicket(ticket, name, clusterId)
    const key = branchKey(clusterId, ticket.txid, ticket.branch)
    const open = this.table.open(key.gid)
    if (open?.takesWork === false || this.table.endOf(key.gid) !== undefined) throw branchOver(key)
    if (open !== undefined) return open
    if (this.#isClosing || journal.spaceLow || this.table.openCount >= options.openMax) throw participantBusy(name)
    const nowMs = clock.monotonicMs()
    const branch = new OpenBranch(key, 'joined', nowMs)
    branch.dueMs = nowMs + dueInMs
    branch.joined = journal.join(key)
    this.table.add(branch)
    return branch
  }

  /**
   * Opens a branch of the shared journal that is not in memory. The journal then shows whether it exists, and its
   * state.
   */
  #openShared(key: BranchKey): OpenBranch | undefined {
    const { journal, isAskedAlone, options, clock } = this.parts
    if (!journal.isShared || this.table.openCount >= options.openMax) return undefined
    if (!isAskedAlone && !this.#seenOnce.delete(key.gid)) {
      this.#seenOnce.set(key.gid, true)
      return undefined
    }
    const nowMs = clock.monotonicMs()
    const open = new OpenBranch(key, 'joined', nowMs)
    open.dueMs = nowMs + options.joinedTimeoutMs + options.joinedSlackMs
    this.table.add(open)
    return open
  }

  /** Opens a branch of another instance that is gone or does not answer. */
  #adopt(key: BranchKey): OpenBranch | undefined {
    // The coordinators resend the decision.
    if (this.table.openCount >= this.parts.options.openMax) return undefined
    const open = new OpenBranch(key, 'ending', this.parts.clock.monotonicMs())
    this.table.add(open)
    return open
  }

  /** Asks the service for its vote. Undefined without one: then nothing is promised, and PREPARE may be repeated. */
  async #prepare(open: OpenBranch, limitMs: number): Promise<Vote | undefined> {
    const { key } = open
    const isWanted = (): boolean => open.decision === undefined
    if (!isWanted()) return undefined
    open.phase = 'preparing'
    const verdict = await this.#calls.vote(key, limitMs, open.isAbortOnly, isWanted)
    open.phase = verdict === undefined ? 'joined' : 'voted'
    open.sinceMs = this.parts.clock.monotonicMs()
    if (verdict?.end !== undefined) this.table.end(key.gid, verdict.end)
    if (isWanted()) open.vote = verdict?.vote
    open.evidence ??= verdict?.evidence
    return open.vote
  }

  async #carryOut(open: OpenBranch, decision: Decision, isForgotten: boolean): Promise<BranchEnd | 'lost' | undefined> {
    const { key } = open
    open.phase = 'ending'
    const end = await this.#calls.outcome(key, decision, isForgotten)
    // If the journal still has a record of a lost branch, it is opened again later and ends as the coordinators say.
    if (end === 'lost') this.table.drop(key.gid)
    // Without an end the branch stays open in the journal; after the next start the inquirer continues with it.
    else if (end !== undefined) this.table.end(key.gid, end)
    return end
  }
}
