import { createHash } from 'node:crypto'
import { type Clock, sleep } from '../../../base/index.ts'
import type { CommitOrdering, OrderedBranch } from '../../sql/index.ts'
import {
  FENCE,
  FENCED,
  GLOBALLY_SERIALIZABLE,
  ResourceExhaustedError,
  ResourceMisconfiguredError,
  ResourceUnavailableError,
} from '../../sql/index.ts'
import type { MysqlPooledSession } from '../driver.ts'
import { errnoOf, isDenied } from '../errors.ts'
import { isOff } from '../setup-check.ts'
import type { Run } from '../shapes.ts'
import { serverRun, type WitnessRow } from '../witness.ts'
import { ownBranches, xaRecover } from '../xa.ts'

/** A connection outlives a switchover, but no server is demoted and promoted again within this time. */
const RECHECK_MS = 1_000
/** MySQL's answer to XA RECOVER without the privilege. */
const XAER_RMERR = 1401
const LEVEL = `isolation: '${GLOBALLY_SERIALIZABLE}'`

/** InnoDB's locks order the commits by themselves. */
export const LOCKING_BRANCH: OrderedBranch = { ready: () => undefined, hasWritten: false, refusal: undefined }

/** Of this class, so that the session returns to its pool, where recovery may need it. */
class FenceClosed extends ResourceExhaustedError {}

/**
 * At SERIALIZABLE, a prepared branch that has changed a row keeps its read locks, and its witness row is such a change. But a restart or a
 * failover drops them. So in each run of the server, branches at the level `globally serializable` begin only when the branches of earlier
 * runs have ended. The server does not say which those are: the first process waits for all that it finds, and records that it has.
 */
export class RestartFence implements CommitOrdering {
  readonly #resource: string
  readonly #clock: Clock
  /** By the driver's connection, which does not outlive its server's run. */
  readonly #passed = new WeakMap<object, { readonly run: string; readonly atMs: number }>()
  #awaited: { readonly run: string; readonly gids: ReadonlySet<string>; readonly atMs: number } | undefined

  constructor(resource: string, clock: Clock) {
    this.#resource = resource
    this.#clock = clock
  }

  /** The fence is checked in the branch's own session. */
  admit(): undefined {
    return undefined
  }

  /** Repeats `begin`, which calls `pass`, while the fence is closed. @throws ResourceUnavailableError */
  async whenOpen<T>(begin: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
    const untilMs = this.#clock.monotonicMs() + FENCE.patienceMs
    for (;;) {
      try {
        return await begin()
      } catch (error) {
        if (!(error instanceof FenceClosed)) throw error
      }
      if (signal?.aborted === true || this.#clock.monotonicMs() >= untilMs)
        throw new ResourceUnavailableError(this.#resource, FENCED)
      await sleep(this.#clock, FENCE.pollMs)
    }
  }

  /** Resolves if a branch may begin in this session. @throws ResourceMisconfiguredError */
  pass(
    held: MysqlPooledSession<unknown>,
    witness: WitnessRow | undefined,
    isDirect: boolean,
  ): Promise<void> | undefined {
    if (!isDirect) throw this.#refusal('a connection without a proxy, which would hide a restart of the server.')
    if (witness === undefined)
      throw this.#refusal('witness rows. Remove witness: false, and grant SELECT, INSERT and UPDATE on their table.')
    const passed = this.#passed.get(held.connection)
    if (passed !== undefined && this.#clock.monotonicMs() - passed.atMs < RECHECK_MS) return undefined
    return this.#check(held, witness, passed?.run).catch((error: Error) => {
      if (!isDenied(error) && errnoOf(error) !== XAER_RMERR) throw error
      throw this.#refusal(`UPDATE on the witness table, and in MySQL XA_RECOVER_ADMIN (${error.message}).`)
    })
  }

  async #check(held: MysqlPooledSession<unknown>, { table }: WitnessRow, known: string | undefined): Promise<void> {
    const atMs = this.#clock.monotonicMs()
    const run = known ?? (await serverRun(held.run))
    const id = createHash('sha256').update(run).digest().readUIntBE(0, 6)
    if ((await table.clearedRun(held.run)) !== id) {
      if (!(await this.#haveEarlierBranchesEnded(held.run, run))) throw new FenceClosed(FENCED)
      await table.recordClearedRun(held.run, id)
    }
    this.#awaited = undefined
    this.#passed.set(held.connection, { run, atMs })
  }

  async #haveEarlierBranchesEnded(query: Run, run: string): Promise<boolean> {
    const { now, is_replica } =
      (await query('SELECT UNIX_TIMESTAMP() AS now, @@read_only AS is_replica LIMIT 1'))[0] ?? {}
    if (!isOff(is_replica)) throw new Error('it is a replica or read-only; connect to the primary')
    // A later run that began in the same second would have the same name.
    if (run.includes(` since ${String(now)} `)) return false
    const atMs = this.#clock.monotonicMs()
    const listed = ownBranches(await xaRecover(query)).map(({ gid }) => gid)
    const before = this.#awaited
    const isContinued = before?.run === run && atMs - before.atMs < RECHECK_MS
    const gids = new Set(isContinued ? listed.filter((gid) => before.gids.has(gid)) : listed)
    this.#awaited = { run, gids, atMs }
    return gids.size === 0
  }

  #refusal(needs: string): Error {
    return new ResourceMisconfiguredError(this.#resource, `${LEVEL} needs ${needs}`)
  }
}
