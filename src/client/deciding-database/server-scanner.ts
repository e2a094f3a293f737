import { type Gid, sleep, type Timer } from '../../base/index.ts'
import { detached } from '../../databases/sql/index.ts'
import { BranchResolver, type BranchResolverParts, RETRY_MS } from './branch-resolver.ts'
import { GRACE_MS, GracePeriods, type Sighting } from './grace-period.ts'
import { type Failure, failedAgain, type Obstacle, obstacleOf } from './problems.ts'
import type { Kind } from './scan-schedule.ts'
import type { LocatedBranch } from './servers.ts'

/** A database server, or a service. */
export interface Scanned {
  readonly members: readonly { readonly name: string; readonly kind: Kind }[]
  /** See `Server.check`. */
  check?(): Promise<void>
}

export interface ServerScannerParts extends BranchResolverParts {
  readonly server: Scanned
  readonly locate: () => Promise<readonly LocatedBranch[]>
}

/** A server whose listing takes longer is left out of a clean-up. */
export const SILENT_MS = 2_000
/** So that one scan finds the branches that were prepared at about the same time. */
const FOLLOW_UP_SLACK_MS = 10
const NEVER = Number.POSITIVE_INFINITY

/**
 * - `requested`: by a timer, by the process's transactions, or by a waiting statement.
 * - `followUp`: the grace period of a branch from a requested scan is over. The young branches that it finds cause no further scan,
 *   because beside a busy replica an idle one would never stop.
 * - `resolve`: for `Concordat.resolve()`, which waits for no more than `GRACE_MS`, and repeats failed attempts at once.
 */
type Purpose = 'requested' | 'followUp' | 'resolve'

/**
 * Lists the prepared branches of one server, and passes the abandoned ones to its resolver. Each server has its own scanner, so one
 * that does not answer delays no other. A scan does not wait for the branches of earlier ones.
 */
export class ServerScanner {
  readonly resolver: BranchResolver
  /** The duration of the fastest listing, which is about one round trip. 0 before the first. */
  roundTripMs = 0
  /** How often a listing has succeeded after one that failed. */
  returns = 0
  readonly #parts: ServerScannerParts
  readonly #gracePeriods = new GracePeriods()
  /** Listings run one at a time. */
  #listing: { readonly sinceMs: number; readonly done: Promise<void> } | undefined
  #listedMs: number
  #failure: Failure | undefined
  /** The young branches that get a follow-up scan. */
  #watched: readonly Sighting[] = []
  /** The shortest pause that was requested since the last listing began. */
  #pauseMs = NEVER
  #timer: Timer | undefined
  #isClosed = false

  constructor(parts: ServerScannerParts) {
    this.#parts = parts
    this.resolver = new BranchResolver(parts)
    this.#listedMs = parts.clock.monotonicMs()
  }

  get server(): Scanned {
    return this.#parts.server
  }

  get isAnswering(): boolean {
    const nowMs = this.#parts.clock.monotonicMs()
    return this.#failure === undefined && nowMs - (this.#listing?.sinceMs ?? nowMs) < SILENT_MS
  }

  /** When the first of the failed listings ended, if the last one failed. */
  get failingSinceMs(): number | undefined {
    return this.#failure?.firstMs
  }

  get obstacles(): readonly Obstacle[] {
    const failure = this.#failure
    // The members take turns after a failure, and the problem must keep its name.
    const [name = ''] = failure === undefined ? [] : this.server.members.map((each) => each.name).sort()
    const own = failure === undefined ? [] : [obstacleOf('listing', name, failure)]
    return [...own, ...this.resolver.obstacles]
  }

  /** Scans now, unless a listing is running. */
  scan(): void {
    if (this.#listing === undefined) void this.#scan('requested')
  }

  /** Scans no later than `pauseMs` after the previous listing has ended. */
  request(pauseMs: number): void {
    if (pauseMs >= this.#pauseMs) return
    this.#pauseMs = pauseMs
    this.#schedule()
  }

  /** Tries to end every branch that is prepared now. Never rejects. */
  async resolve(): Promise<void> {
    await this.#scanAfresh()
    if (this.#failure === undefined && this.#watched.length > 0) {
      await sleep(this.#parts.clock, GRACE_MS + 1)
      await this.#scanAfresh()
    }
    await this.resolver.idle()
  }

  /** Resolves when the running statements have ended. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#schedule()
    await Promise.all([this.#listing?.done, this.resolver.idle()])
  }

  /** Work that is running began too early to count. But if it fails, waiting for a second timeout would show nothing new. */
  async #scanAfresh(): Promise<void> {
    await this.resolver.idle()
    while (this.#listing !== undefined) {
      const { sinceMs, done } = this.#listing
      await done
      if (this.#failure !== undefined && this.#failure.lastMs - sinceMs >= SILENT_MS) return
    }
    await this.#scan('resolve')
  }

  async #scan(purpose: Purpose): Promise<void> {
    if (this.#isClosed) return
    const sinceMs = this.#parts.clock.monotonicMs()
    const done = this.#list(purpose, sinceMs).then(() => {
      this.#listing = undefined
      this.#listedMs = this.#parts.clock.monotonicMs()
      this.#schedule()
      this.#parts.onChange()
    })
    this.#listing = { sinceMs, done }
    this.#pauseMs = NEVER
    this.#schedule()
    await done
  }

  async #list(purpose: Purpose, sinceMs: number): Promise<void> {
    const { locate, clock } = this.#parts
    try {
      const branches = await locate()
      const nowMs = clock.monotonicMs()
      if (this.#failure !== undefined) this.returns += 1
      this.#failure = undefined
      this.roundTripMs = Math.min(this.roundTripMs || NEVER, nowMs - sinceMs)
      this.#listed(this.#gracePeriods.listed(branches, nowMs), purpose, nowMs)
    } catch (thrown) {
      this.#failure = failedAgain(this.#failure, thrown, clock.monotonicMs())
      this.#watched = []
    }
  }

  #listed(branches: readonly Sighting[], purpose: Purpose, nowMs: number): void {
    const watched = new Set<Gid>(this.#watched.map(({ gid }) => gid))
    const young: Sighting[] = []
    this.resolver.keepOnly(branches)
    for (const branch of branches) {
      const dueMs = purpose === 'resolve' ? branch.preparedMs + GRACE_MS : branch.dueMs
      if (dueMs <= nowMs) this.resolver.attempt(branch, purpose === 'resolve' ? 0 : RETRY_MS)
      else if (purpose !== 'followUp' || watched.has(branch.gid)) young.push(branch)
    }
    this.#watched = young
  }

  #schedule(): void {
    const { clock } = this.#parts
    if (this.#timer !== undefined) clock.cancel(this.#timer)
    this.#timer = undefined
    if (this.#isClosed || this.#listing !== undefined) return
    const requestedMs = this.#listedMs + Math.max(this.#pauseMs, this.#failure === undefined ? 0 : RETRY_MS)
    const dueMs = this.#watched.reduce((first, { dueMs }) => Math.min(first, dueMs + FOLLOW_UP_SLACK_MS), requestedMs)
    if (dueMs === NEVER) return
    const scan = (): void => void this.#scan(this.#pauseMs === NEVER ? 'followUp' : 'requested')
    this.#timer = detached(() => clock.after(Math.max(0, dueMs - clock.monotonicMs()), scan))
  }
}
