import { type BranchId, type Clock, parseGid, toError, withinTime } from '../../base/index.ts'
import {
  type AnyResource,
  BranchEscapedError,
  type BranchSession,
  type Evidence,
  escapeIn,
  LENDABLE,
  type Lendable,
  type PrepareResult,
  type SettleResult,
  UNREPORTED_ROLLBACK,
} from '../../databases/sql/index.ts'
import type { BranchRecord, CommitStage, Decision } from '../../protocol/index.ts'
import { tenantOf } from '../tenants/tenant.ts'
import { type BranchProgress, nextProgress, type ProgressEvent } from './branch-progress.ts'
import type { OnePhaseResult, SessionBranch, WorkingBranch } from './session-branch.ts'

/**
 * The result of phase two.
 *
 * - `busy`: the branch's own session still holds it (MariaDB). Try again later.
 * - `failed`: the database reported an error, or did not answer. Try again later.
 * - `unproven`: the database does not list the branch, and can't prove that it ended as decided.
 */
export type Finished =
  | { readonly kind: 'done' }
  | { readonly kind: 'busy' }
  | { readonly kind: 'failed'; readonly cause: Error }
  | { readonly kind: 'unproven'; readonly found: Evidence }

/** A branch in a database. The client prepares it, and commits or rolls it back as decided. */
export class DatabaseBranch implements SessionBranch {
  readonly branchId: BranchId
  readonly resource: AnyResource<unknown>
  readonly opening: Promise<BranchSession<unknown>>
  /** Follows `opening`, when `session` is set or the failure is reported. Its rejection needs no handler: it aborts the transaction. */
  readonly opened: Promise<BranchSession<unknown>>
  /** Defined as soon as the branch is open. */
  session: BranchSession<unknown> | undefined
  /** Whether it has written messages to an outbox. */
  hasMessages = false
  /** The latest attempt to roll it back. */
  rollback: Promise<unknown> | undefined
  #client: Promise<unknown> | undefined
  #state: BranchProgress = { kind: 'open' }
  #escaped: BranchEscapedError | undefined
  #onEscape: ((error: BranchEscapedError) => void) | undefined

  constructor(
    branchId: BranchId,
    resource: AnyResource<unknown>,
    opening: Promise<BranchSession<unknown>>,
    onFailure?: (error: unknown) => void,
  ) {
    this.branchId = branchId
    this.resource = resource
    this.opening = opening
    this.opened = opening.then(
      (session) => {
        this.session = session
        return session
      },
      (error: unknown) => {
        onFailure?.(error)
        this.opened.catch(() => {})
        throw error
      },
    )
  }

  /** The driver's client in the branch, as `enlist()` returns it. Its rejection needs no handler either. */
  get client(): Promise<unknown> {
    this.#client ??= this.opening.then(
      ({ session }) => session,
      (error: unknown) => {
        this.#client?.catch(() => {})
        throw error
      },
    )
    return this.#client
  }

  /** `ended` as soon as the client has no more command to send. */
  get phase(): BranchProgress['kind'] {
    const { kind } = this.#state
    return kind === 'rollingBack' || kind === 'unconfirmed' ? 'ended' : kind
  }

  get record(): BranchRecord {
    const vote = this.phase === 'prepared' ? 'commit' : undefined
    return {
      branch: this.branchId,
      kind: 'local',
      participant: this.resource.name,
      vote,
      evidence: this.#state.evidence,
    }
  }

  get isOpening(): boolean {
    return this.session === undefined
  }

  /** Defined for an open branch of a SQL database. If the application has wrapped the resource, only its client has it. */
  get lendable(): Lendable | undefined {
    type Lending = { readonly [LENDABLE]?: Lendable; readonly session?: Lending } | undefined
    const opened = this.session as Lending
    return opened?.[LENDABLE] ?? opened?.session?.[LENDABLE]
  }

  /** Calls `listener` before any code that starts to wait for the branch later, unless it fails to open. */
  whenOpen(listener: (lendable: Lendable | undefined) => void): void {
    const call = (): void => listener(this.lendable)
    if (this.isOpening) this.opened.then(call, () => {})
    else call()
  }

  get isBusy(): boolean {
    return this.session?.isBusy === true
  }

  get working(): WorkingBranch | undefined {
    const { branchId, session: branch } = this
    const { sessionId, underWay } = branch ?? {}
    // A branch keeps its locks until its rollback is over. If the client gives the rollback up, a statement may still run.
    const mayRunStatements = this.phase === 'open' || this.#state.kind === 'rollingBack' || underWay !== undefined
    if (branch === undefined || sessionId === undefined || !mayRunStatements) return undefined
    const server = tenantOf(this.resource)?.server?.name
    return { branchId, participant: this.resource.name, server, session: sessionId, underWay, branch }
  }

  get hasEnded(): boolean {
    return this.isHolding || (this.phase === 'ended' && this.#state.kind !== 'unconfirmed')
  }

  /** Whether the client has sent PREPARE, and has not finished the branch yet. */
  get isInDoubt(): boolean {
    return this.phase !== 'open' && this.phase !== 'ended' && !this.isHolding
  }

  get commitStage(): CommitStage {
    if (this.hasMessages) return 'messages'
    if (this.isHolding || this.session?.onlyLocks === true) return 'locks'
    return this.session?.hasLocks === true ? 'rowsAndLocks' : 'rows'
  }

  /** Whether it seems to have only locked, and would lose locks at PREPARE. */
  get losesLocksAtPrepare(): boolean {
    return this.session?.unpreparedLocks?.areLostAtPrepare === true
  }

  /** Whether it seems to have only read. Its COMMIT would still deliver a function's notifications, and release a function's locks. */
  get seemsReader(): boolean {
    return this.session?.seemsReader === true
  }

  /** Whether it has no part in the decision, and stays unprepared until the other branches have ended. See `hold`. */
  get isHolding(): boolean {
    return this.phase === 'holding'
  }

  /** Why a holding branch has lost its session, and so its locks. */
  get lost(): Error | undefined {
    return this.session?.unpreparedLocks?.lost
  }

  /** Defined if work of the branch may be committed whatever the decision. */
  get escaped(): BranchEscapedError | undefined {
    this.noteEscape()
    return this.#escaped
  }

  /** Calls `listener` once if the branch has escaped, or as soon as its vote or its rollback shows that. */
  onEscape(listener: (error: BranchEscapedError) => void): void {
    if (this.escaped === undefined) this.#onEscape = listener
    else listener(this.escaped)
  }

  /** Looks for an escape in the session, and in the failure of one of the branch's commands. */
  noteEscape(failure?: unknown): void {
    const poison = this.session?.poisonedBy
    if (this.#escaped !== undefined || (poison ?? failure) === undefined) return
    const found = escapeIn(poison) ?? escapeIn(failure)
    if (found === undefined) return
    const resource = this.resource.name
    this.#escaped = found.resource === resource ? found : new BranchEscapedError(found.gid, { resource, cause: found })
    this.#onEscape?.(this.#escaped)
  }

  /** P10: waits for the rollback, and looks for an escape that a lost session could not report. Never rejects. */
  async examineRollback(): Promise<void> {
    await Promise.allSettled([this.rollback])
    const { session, resource } = this
    if (this.escaped !== undefined || (await session?.escapesOnAbort?.()) !== true) return
    this.noteEscape(new BranchEscapedError(session!.gid, { resource: resource.name, advice: UNREPORTED_ROLLBACK }))
  }

  objection(): Error | 'running' | undefined {
    return this.session?.poisonedBy ?? (this.session === undefined || this.isBusy ? 'running' : undefined)
  }

  seal(): void {
    this.session?.seal?.()
  }

  /** True if `isReadOnly` would say no without asking the database. */
  get mayHaveWritten(): boolean {
    return this.session?.mayHaveWritten === true
  }

  /** Whether `prepare` would vote read-only. Call it after `seal`. Never rejects. */
  async isReadOnly(): Promise<boolean> {
    return (await this.session?.isReadOnly?.()) ?? false
  }

  /** Instead of phase one: keeps the branch open if it provably wrote nothing. Never rejects. */
  async hold(): Promise<void> {
    const wroteNothing =
      this.phase === 'open' && (await (this.session?.unpreparedLocks?.wroteNothing() ?? this.isReadOnly()))
    // The client may have rolled it back meanwhile.
    if (wroteNothing && this.phase === 'open') this.#apply('hold')
  }

  /** Phase one. Never rejects. */
  async prepare(): Promise<PrepareResult> {
    this.#apply('prepare')
    let vote: PrepareResult
    try {
      vote = await (this.session ?? (await this.opening)).prepare()
    } catch (thrown) {
      vote = { kind: 'unknown', cause: toError(thrown) }
    }
    this.noteEscape('cause' in vote ? vote.cause : undefined)
    this.#apply(vote)
    return vote
  }

  async commitOnePhase(waitMs: number, clock: Clock): Promise<OnePhaseResult> {
    this.#apply('commitOnePhase')
    try {
      const session = this.session ?? (await this.opening)
      await withinTime(clock, waitMs, session.commitOnePhase(waitMs))
      return { kind: 'committed' }
    } catch (cause) {
      return this.#afterFailedCommit(cause)
    }
  }

  async rollBackUnprepared(): Promise<void> {
    if (this.phase !== 'open' && !this.isHolding) return
    this.#apply('rollBack')
    const session = await this.opening.catch(() => undefined)
    // If this fails, the session is lost, and the database rolls the branch back.
    if (session !== undefined) await this.#abort(session).catch(() => {})
    this.noteEscape()
    this.#apply('finished')
  }

  /** Phase two. Repeats are harmless. Never rejects. */
  async finish(decision: Decision): Promise<Finished> {
    this.#apply('finish')
    try {
      const session = this.session ?? (await this.opening)
      const result = await (decision === 'commit' ? session.commit() : this.#abort(session))
      this.noteEscape()
      if (result.kind === 'busy') return result
      if (result.kind === 'unknownGid') {
        // Usually the resolver has ended the branch already. But a missing branch alone does not prove how it ended.
        const found = await this.#proof()
        if (found !== (decision === 'commit' ? 'committed' : 'aborted')) return { kind: 'unproven', found }
      }
    } catch (thrown) {
      return { kind: 'failed', cause: toError(thrown) }
    }
    this.#apply('finished')
    return { kind: 'done' }
  }

  /** Leaves phase two to the resolver. In MariaDB the resolver can't end a branch while its session lives. */
  async handOver(): Promise<void> {
    await (await this.opening).handOver()
  }

  #abort(session: BranchSession<unknown>): Promise<SettleResult> {
    const rollback = session.abort()
    this.rollback = rollback
    return rollback
  }

  #apply(event: ProgressEvent): void {
    this.#state = nextProgress(this.#state, event)
  }

  #afterFailedCommit(cause: unknown): OnePhaseResult {
    this.noteEscape(cause)
    const { code } = toError(cause) as { code?: unknown }
    if (code === 'BRANCH_ABORTED') return { kind: 'aborted', cause: toError(cause).cause ?? cause }
    if (code === 'BRANCH_ENDED') return { kind: 'aborted', cause }
    return { kind: 'unknown', cause, evidence: () => this.#proof() }
  }

  /** What the database can prove about a branch that it no longer lists. */
  async #proof(): Promise<Evidence> {
    const { gid } = await this.opening
    return this.resource.inDoubt.evidence(parseGid(gid)!, this.#state.evidence)
  }
}
