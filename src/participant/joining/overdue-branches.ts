import { type Clock, type Gid, isExecution, type Logger, listSome, Sampler, warn } from '../../base/index.ts'
import { detached, type Resource } from '../../databases/sql/index.ts'

const LOOK_MS = 15_000

export interface OverdueBranchesParts {
  readonly resources: readonly Resource<unknown>[]
  /** No caller's callback runs for longer. */
  readonly overdueMs: number
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Reports the branches of joined calls that have waited too long. A service can't end them, because only their callers know the decision.
 * It looks after the start and after calls, until none is prepared, so an idle service lets its database sleep.
 */
export class OverdueBranches extends Sampler {
  readonly #parts: OverdueBranchesParts
  /** By database: when each branch was prepared, at the latest. */
  readonly #sinceMs = new Map<string, ReadonlyMap<Gid, number>>()
  readonly #reported = new Set<Gid>()
  #hasNewCalls = false

  constructor(parts: OverdueBranchesParts) {
    super(parts.clock, Math.min(LOOK_MS, parts.overdueMs))
    this.#parts = parts
  }

  /** The age of the oldest branch that the last look found, or 0. */
  get oldestMs(): number {
    const nowMs = this.#parts.clock.monotonicMs()
    return Math.round(this.#branches.reduce((oldest, [, sinceMs]) => Math.max(oldest, nowMs - sinceMs), 0))
  }

  override start(): void {
    this.#hasNewCalls = true
    detached(() => super.start())
  }

  async sample(): Promise<void> {
    const { resources, overdueMs, clock, logger } = this.#parts
    this.#hasNewCalls = false
    const looks = await Promise.allSettled(resources.map((resource) => this.#look(resource)))
    const all = new Map(this.#branches)
    for (const gid of this.#reported) if (!all.has(gid)) this.#reported.delete(gid)
    const gids = [...all.keys()].filter(
      (gid) => clock.monotonicMs() - all.get(gid)! >= overdueMs && !this.#reported.has(gid),
    )
    for (const gid of gids) this.#reported.add(gid)
    const message = `these branches have waited for their callers' decisions for more than ${overdueMs} ms, and keep their locks: ${listSome(gids)}. Start a replica of the caller. To see what they block, run: concordat in-doubt --database URL`
    if (gids.length > 0) warn(logger, { gids }, message)
    if (all.size === 0 && !this.#hasNewCalls && looks.every(({ status }) => status === 'fulfilled')) this.stop()
  }

  get #branches(): readonly (readonly [Gid, number])[] {
    return [...this.#sinceMs.values()].flatMap((branches) => [...branches])
  }

  async #look({ name, inDoubt }: Resource<unknown>): Promise<void> {
    const listed = (await inDoubt.list()).filter(({ branch }) => isExecution(branch))
    const [before, nowMs] = [this.#sinceMs.get(name), this.#parts.clock.monotonicMs()]
    this.#sinceMs.set(name, new Map(listed.map(({ gid, ageMs = 0 }) => [gid, before?.get(gid) ?? nowMs - ageMs])))
  }
}
