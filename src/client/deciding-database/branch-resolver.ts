import type { Clock, ClusterId, Gid, Logger } from '../../base/index.ts'
import { type UnresolvedBranch, untilOrphanMs } from '../../protocol/index.ts'
import type { Verdict } from './decisions.ts'
import type { Sighting } from './grace-period.ts'
import type { InquiryQueue } from './inquiry-queue.ts'
import { type Failure, failedAgain, type Obstacle, obstacleOf, TRANSIENT_MS_MAX } from './problems.ts'

/** The shortest pause before something that has failed is tried again. */
export const RETRY_MS = 1_000
/** Twice the default `timeoutMs`, after which the deciding database ends the session of a stalled process. */
const STALLED_MS = 60_000

export interface BranchResolverParts {
  readonly inquiries: (cluster: ClusterId) => InquiryQueue
  readonly clock: Clock
  readonly logger: Logger
  /** Called when the obstacles or the branches in doubt may have changed. */
  readonly onChange: () => void
}

/** Why an attempt left a branch prepared. */
type Cause =
  | { readonly reason: 'running' | 'foreign' | 'otherHistory' }
  | { readonly reason: 'unavailable'; readonly step: 'inquiry' | 'finishing'; readonly failure: Failure }

interface LeftBranch {
  readonly branch: Sighting
  readonly cause: Cause
  readonly inquiries: number
  readonly attemptedMs: number
  /** The first attempt that had this reason. */
  readonly sinceMs: number
}

const WHY = {
  foreign:
    'it was not begun against these decision tables, which may have been restored, copied or recreated, or they have forgotten it',
  otherHistory: 'the deciding database has failed over or was restored since it began, so its decision may be lost',
} as const

/** Ends the branches that dead applications left prepared on one server. Every process does this, and repeats are harmless. */
export class BranchResolver {
  /** The number of branches that it has ended. */
  readonly ended = { committed: 0, rolledBack: 0 }
  readonly #parts: BranchResolverParts
  readonly #startedMs: number
  /** A branch stays here while it is attempted again. */
  readonly #left = new Map<Gid, LeftBranch>()
  readonly #attempts = new Map<Gid, Promise<void>>()

  constructor(parts: BranchResolverParts) {
    this.#parts = parts
    this.#startedMs = parts.clock.wallMs()
  }

  get inDoubt(): readonly UnresolvedBranch[] {
    const nowMs = this.#parts.clock.monotonicMs()
    return [...this.#left.values()].map(({ branch: { resource, txid, branch, preparedMs }, cause: { reason } }) => {
      return { resource, txid, branch, ageMs: nowMs - preparedMs, reason }
    })
  }

  get obstacles(): readonly Obstacle[] {
    return [...this.#left.values()].flatMap((left) => this.#obstacleOf(left) ?? [])
  }

  /** Forgets the branches that have ended elsewhere. */
  keepOnly(listed: readonly Sighting[]): void {
    if (this.#left.size === 0) return
    const gids = new Set(listed.map(({ gid }) => gid))
    for (const gid of this.#left.keys()) if (!gids.has(gid)) this.#left.delete(gid)
  }

  /** Begins to end a branch, unless an attempt is running, or has failed within the last `pauseMs`. */
  attempt(branch: Sighting, pauseMs: number): void {
    const { gid } = branch
    const before = this.#left.get(gid)
    const isPaused = before !== undefined && this.#parts.clock.monotonicMs() - before.attemptedMs < pauseMs
    if (isPaused || this.#attempts.has(gid)) return
    const attempt = this.#attempt(branch, before).then(() => {
      this.#attempts.delete(gid)
      if (this.#attempts.size === 0 || before?.cause.reason !== this.#left.get(gid)?.cause.reason)
        this.#parts.onChange()
    })
    this.#attempts.set(gid, attempt)
  }

  /** Resolves when the attempts that are running now have ended. */
  async idle(): Promise<void> {
    await Promise.all(this.#attempts.values())
  }

  async #attempt(branch: Sighting, before: LeftBranch | undefined): Promise<void> {
    const { inquiries: queueOf, clock } = this.#parts
    const asked = before?.inquiries ?? 0
    const failed = (step: 'inquiry' | 'finishing', thrown: unknown): Cause => {
      const earlier = before?.cause.reason === 'unavailable' ? before.cause.failure : undefined
      return { reason: 'unavailable', step, failure: failedAgain(earlier, thrown, clock.monotonicMs()) }
    }
    const answer = await queueOf(branch.cluster).ask(branch.txid, asked)
    const cause =
      'error' in answer
        ? failed('inquiry', answer.error)
        : await this.#finish(branch, answer.verdict).catch((thrown) => failed('finishing', thrown))
    const inquiries = 'error' in answer && !answer.wasAsked ? asked : asked + 1
    if (cause === undefined) return void this.#left.delete(branch.gid)
    const attemptedMs = clock.monotonicMs()
    const sinceMs = before?.cause.reason === cause.reason ? before.sinceMs : attemptedMs
    this.#left.set(branch.gid, { branch, cause, inquiries, attemptedMs, sinceMs })
  }

  /** @returns undefined if the branch has ended */
  async #finish(branch: Sighting, verdict: Verdict): Promise<Cause | undefined> {
    if (verdict === 'undecided') return { reason: 'running' }
    if (verdict === 'foreign' || verdict === 'forgotten') return { reason: 'foreign' }
    if (verdict === 'otherHistory') return { reason: verdict }
    const isCommitted = verdict === 'committed' && (branch.isListed === undefined || (await branch.isListed()))
    if (isCommitted === undefined) return { reason: 'running' }
    const { kind } = await branch.end(isCommitted ? 'commit' : 'abort')
    // `busy`: MariaDB lets no other session end a branch while its own is connected.
    if (kind !== 'done') return kind === 'busy' ? { reason: 'running' } : undefined
    this.ended[isCommitted ? 'committed' : 'rolledBack'] += 1
    const details = { txid: branch.txid, resource: branch.resource, outcome: isCommitted ? 'committed' : 'aborted' }
    this.#parts.logger.info(details, 'ended a branch that its application had left prepared')
    return undefined
  }

  #obstacleOf({ branch, cause, attemptedMs, sinceMs }: LeftBranch): Obstacle | undefined {
    const { inquiries, clock } = this.#parts
    const { resource: name, cluster, txid, preparedMs } = branch
    const decideIn = inquiries(cluster).inquirer.name
    if (cause.reason === 'unavailable')
      return obstacleOf(cause.step, cause.step === 'inquiry' ? decideIn : name, cause.failure)
    const ageMs = attemptedMs - preparedMs
    const start = `transaction ${txid} is prepared in "${name}" and keeps its locks`
    const shared = { resource: name, txid, needsOperator: true }
    if (cause.reason === 'running') {
      const message = `${start}, because its application has been committing it for more than a minute. If that process hangs or its machine is gone, end its sessions in "${decideIn}" and "${name}"`
      return ageMs < STALLED_MS ? undefined : { ...shared, kind: 'stalled', message }
    }
    const sighting = { txid, preparedMs: ageMs, nowMs: clock.wallMs(), startedMs: this.#startedMs }
    if (cause.reason === 'foreign' && untilOrphanMs(sighting) > 0) return undefined
    // After a switchover, a surviving application needs a moment to record what it knows. A new process may not live that long.
    const isOlderThanProcess = ageMs - (sighting.nowMs - this.#startedMs) >= TRANSIENT_MS_MAX
    const needsOperator = cause.reason === 'foreign' || isOlderThanProcess || attemptedMs - sinceMs >= TRANSIENT_MS_MAX
    const who = needsOperator ? 'an operator' : 'its application or an operator'
    const message = `${start} until ${who} ends it: ${WHY[cause.reason]}. See docs/guides/deciding-database.md`
    return { ...shared, kind: 'undecidable', message, needsOperator }
  }
}
