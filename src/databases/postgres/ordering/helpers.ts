import { randomBytes } from 'node:crypto'
import { sleep, type Timer, toError } from '../../../base/index.ts'
import {
  type Access,
  CALL_MS_MAX,
  type CommitOrdering,
  detached,
  FENCE,
  FENCED,
  GLOBALLY_SERIALIZABLE,
  ResourceMisconfiguredError,
  ResourceUnavailableError,
  sessionAllocator,
  withSession,
} from '../../sql/index.ts'
import { IS_OURS } from '../decisions.ts'
import type { DriverSession, OwnStatement, Run } from '../driver.ts'
import { isRefusal, sqlStateOf } from '../errors.ts'
import { setUpHelpers } from './helper-setup.ts'
import { conflictWithHelper, DELETE_ROWS, IS_GATE_CLOSED, prepareHelper } from './helper-sql.ts'
import { type Helper, listHelpers, retire, retireOlder } from './retirement.ts'

/** Ages of a helper. They serve liveness only: the server checks that a branch has a helper. */
const AGE_MS = {
  /** While it exists, the server keeps the read locks and the old rows of all later transactions. */
  replaced: 200,
  /** So that one process is first, and the others find its helper. */
  jitter: 20,
  /** From here on a branch waits for the replacement. */
  trusted: 350,
  /** No process counts on it any more. */
  stale: 700,
} as const

/** How long a replaced helper stays. Branches that found it as the newest one are about to pin it, or to commit. */
const OVERLAP_MS = 20
const IDLE_MS = 1_000
const DELETE_EVERY_MS = 1_000
const NEVER = Number.NEGATIVE_INFINITY

type Session = DriverSession<unknown>

/** Keeps a recent helper in one database while this process uses the level there; see helper-sql.ts. */
export class Helpers implements CommitOrdering {
  readonly #access: Access<Session>
  #setUp: { readonly prefix: string; readonly conflict: OwnStatement } | undefined
  /** When the newest helper that this process has seen was prepared, and when to replace it. */
  #preparedMs = NEVER
  #dueMs = NEVER
  #usedMs = NEVER
  #deletedMs = NEVER
  /** Resolves with false while the database is fenced. */
  #renewal: Promise<boolean> | undefined
  #retirement: Promise<void> | undefined
  #gate: Promise<boolean> | undefined
  /** Defined while a helper of this process may exist. It keeps the process alive. */
  #idleWatch: { timer: Timer; readonly release: (() => void) | undefined } | undefined
  #unreserve: (() => void) | undefined

  /** @param access without `pool` if its sessions are not those of the branches */
  constructor(access: Access<Session>) {
    this.#access = access
  }

  admit(signal?: { readonly aborted: boolean }): Promise<void> | undefined {
    const nowMs = this.#access.clock.monotonicMs()
    this.#usedMs = nowMs
    if (nowMs - this.#preparedMs >= AGE_MS.trusted) return this.#awaitHelper(signal)
    if (nowMs >= this.#dueMs && this.#renewal === undefined) this.#renew().catch(() => {})
    return undefined
  }

  /** The statement for a branch that was admitted. @param marker see `IS_OURS` */
  conflict(marker: string): OwnStatement {
    const { conflict } = this.#setUp!
    return marker === '' ? conflict : { text: `${conflict.text} WHERE ${IS_OURS}`, values: [marker] }
  }

  /** A branch has found no helper. */
  missed(): void {
    this.#preparedMs = NEVER
  }

  /** All waiting writers share one question, and the pause before it. */
  excludesWriters(): Promise<boolean> {
    const ask = async (): Promise<boolean> => {
      await sleep(this.#access.clock, FENCE.pollMs / 2)
      const reply = await this.#inSession(({ run }) => run(IS_GATE_CLOSED)).catch(() => undefined)
      this.#gate = undefined
      return reply?.rows[0]?.closed === true
    }
    this.#gate ??= ask()
    return this.#gate
  }

  async release(): Promise<void> {
    await this.#renewal?.catch(() => {})
    await this.#retirement
    if (this.#idleWatch !== undefined) {
      const { clock } = this.#access
      // Other processes may count on the helper until it is stale.
      await sleep(clock, Math.max(0, this.#preparedMs + AGE_MS.stale + AGE_MS.jitter - clock.monotonicMs()))
      await this.#retireStale()
    }
    this.#unreserve?.()
    this.#unreserve = undefined
  }

  async #awaitHelper(signal: { readonly aborted: boolean } | undefined): Promise<void> {
    const { resource, clock } = this.#access
    const untilMs = clock.monotonicMs() + FENCE.patienceMs
    while (!(await this.#renew())) {
      if (signal?.aborted === true || clock.monotonicMs() >= untilMs)
        throw new ResourceUnavailableError(resource, FENCED)
      await sleep(clock, FENCE.pollMs)
    }
  }

  #renew(): Promise<boolean> {
    this.#renewal ??= detached(() => this.#renewNow()).finally(() => {
      this.#renewal = undefined
    })
    return this.#renewal
  }

  async #renewNow(): Promise<boolean> {
    const { resource, pool, clock } = this.#access
    if (pool?.max() === 1) throw new ResourceMisconfiguredError(resource, SMALL_POOL)
    // Branches wait for a helper while they hold their sessions.
    this.#unreserve ??= pool && sessionAllocator.reserve(pool)
    if (this.#setUp === undefined) {
      const found = await this.#inSession(setUpHelpers)
      if ('obstacle' in found) throw new ResourceMisconfiguredError(resource, found.obstacle)
      this.#setUp = { prefix: found.prefix, conflict: { text: conflictWithHelper(found.prefix) } }
    }
    const { prefix } = this.#setUp
    this.#watchIdle()
    return this.#inSession(async (session) => {
      const helpers = await listHelpers(session.run)
      const newest = helpers.find(({ gid, isLive }) => isLive && gid.startsWith(prefix))
      const listedMs = clock.monotonicMs()
      if (newest !== undefined && newest.ageMs < AGE_MS.replaced) return this.#noteHelper(listedMs - newest.ageMs)
      await retire(
        session,
        helpers.filter((helper) => helper !== newest),
      )
      if (listedMs - this.#deletedMs >= DELETE_EVERY_MS) await this.#deleteRows(session.run)
      if (!(await tryPrepare(session.run, prefix))) return false
      if (newest !== undefined) this.#retirement = this.#retireReplaced(newest)
      return this.#noteHelper(clock.monotonicMs())
    })
  }

  /** If it is still pinned then, the next renewal retires it. */
  async #retireReplaced(helper: Helper): Promise<void> {
    await sleep(this.#access.clock, OVERLAP_MS)
    await this.#inSession((session) => retire(session, [helper])).catch(() => {})
  }

  #noteHelper(preparedMs: number): true {
    this.#preparedMs = preparedMs
    this.#dueMs = preparedMs + AGE_MS.replaced + Math.random() * AGE_MS.jitter
    this.#watchIdle()
    return true
  }

  #watchIdle(): void {
    if (this.#idleWatch !== undefined) return
    const { clock } = this.#access
    const check = (): void => {
      const leftMs = this.#usedMs + IDLE_MS - clock.monotonicMs()
      if (leftMs <= 0) void this.#retireStale()
      else this.#idleWatch!.timer = clock.after(leftMs, check)
    }
    this.#idleWatch = { timer: clock.after(IDLE_MS, check), release: clock.hold?.() }
  }

  /** Leaves pinned helpers, and all after a failure, to recovery. */
  async #retireStale(): Promise<void> {
    const watch = this.#idleWatch
    if (watch === undefined) return
    this.#idleWatch = undefined
    this.#access.clock.cancel(watch.timer)
    this.missed()
    await this.#inSession(async (session) => {
      await retireOlder(session, AGE_MS.stale)
      await this.#deleteRows(session.run)
    }).catch(() => {})
    watch.release?.()
  }

  async #deleteRows(run: Run): Promise<void> {
    this.#deletedMs = this.#access.clock.monotonicMs()
    await inTransaction(run, DELETE_ROWS)
  }

  #inSession<T>(work: (session: Session) => Promise<T>): Promise<T> {
    return detached(() => withSession(this.#access, CALL_MS_MAX, work))
  }
}

const SMALL_POOL = `isolation: '${GLOBALLY_SERIALIZABLE}' needs one session besides those of the transactions. Use a pool with at least two.`

/** @returns false if the server refuses the helper's read, because a recovered branch has a row in the table */
async function tryPrepare(run: Run, prefix: string): Promise<boolean> {
  try {
    await inTransaction(run, prepareHelper(`${prefix}${randomBytes(8).toString('hex')}`))
    return true
  } catch (error) {
    if (sqlStateOf(error) === '40001') return false
    throw isRefusal(error)
      ? new Error(`no helper could be prepared (${toError(error).message})`, { cause: error })
      : error
  }
}

/** After a refusal the session returns to its pool, so it must leave the failed transaction. */
async function inTransaction(run: Run, sql: string): Promise<void> {
  await run(sql).catch(async (error: unknown) => {
    if (isRefusal(error)) await run('ROLLBACK')
    throw error
  })
}
