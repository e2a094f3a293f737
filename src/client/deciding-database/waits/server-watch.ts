import { type Clock, type Logger, sleep, toError, withCauses } from '../../../base/index.ts'
import { detached, type LockView } from '../../../databases/sql/index.ts'
import { type Announcement, decodeNotice, digestOf, encodeNotice } from './notice.ts'
import { Observations } from './observations.ts'

/** The pause between two readings of the waits: while a cycle is possible, and otherwise. */
const PAUSE_MS = { chasing: 100, watching: 200 } as const
/** The pause is also at least twice the duration of a reading, up to this time, so that a slow server is not slowed down further. */
const PAUSE_MS_MAX = 1_000
/**
 * A notice is shown for one to two times this long. Recovery may be waiting for the same session, so it is short. It is random, because two
 * processes that read at the same moment miss each other's notices.
 */
const STEP_MS = 40
/** The pause after a failure, and after one that needs an operator. */
const RETRY_MS = { failed: 500, refused: 10_000 } as const
/** After this many outdated readings in a row, another program is keeping the server's view from being refreshed. */
const OUTDATED_MAX = 20
/** Recovery ends an abandoned branch sooner if it can. */
const IN_DOUBT_MS = 2_000
/** For this long after such a wait, any wait for a prepared branch counts that two readings have shown. */
const OUTAGE_MS = 5_000
/** A call that takes longer and fails has timed out. */
const ANSWER_MS_MAX = 500

export interface ServerWatchParts {
  /** The database through which the server is read. */
  readonly name: string
  readonly view: LockView
  readonly clock: Clock
  readonly random: () => number
  readonly logger: Logger
}

/** What the process needs of a server now. */
export interface Interest {
  /** Whether to read the notices of other processes. */
  readonly isChasing: boolean
  /** Returns those that are still true. */
  announcements(): readonly Announcement[]
}

/**
 * Reads the lock waits and the notices of one server, and posts this process's own, for as long as there is an interest. It uses one
 * session at a time. Each server has its own watch, so one that does not answer delays no other.
 */
export class ServerWatch {
  readonly name: string
  readonly digest: number
  observations = new Observations()
  /** The sessions that wait for a branch in doubt, directly or behind others, as of the latest reading. */
  behindInDoubt: ReadonlySet<number> = new Set()
  /** Why the waits can't be read, if that needs an operator. */
  obstacle: string | undefined
  readonly #parts: ServerWatchParts
  #interest: Interest | undefined
  #running: Promise<void> | undefined
  #serial = 0
  #ownSerial = 0
  #outdated = 0
  #retryAtMs = 0
  #outageUntilMs = 0
  /** When the running call began. */
  #askedMs: number | undefined
  /** Since the last answer. */
  #timeouts = 0

  constructor(parts: ServerWatchParts) {
    this.#parts = parts
    this.name = parts.name
    this.digest = digestOf(parts.name)
  }

  /** One timeout is not enough, because this process may have been paused. */
  get isSilent(): boolean {
    const isOverdue = this.#askedMs !== undefined && this.#nowMs - this.#askedMs >= ANSWER_MS_MAX
    return this.#timeouts + Number(isOverdue) >= 2
  }

  want(interest: Interest): void {
    const nowMs = this.#nowMs
    this.#interest = interest
    const notice = { serial: ++this.#ownSerial, announcements: interest.announcements() }
    this.observations.noteNotice('own', notice, { fromMs: nowMs, toMs: nowMs })
    if (nowMs >= this.#retryAtMs) this.#running ??= detached(() => this.#run())
  }

  /** @returns resolves when its last statement has ended. Never rejects */
  stop(): Promise<void> | undefined {
    this.#interest = undefined
    this.#timeouts = 0
    return this.#running
  }

  get #nowMs(): number {
    return this.#parts.clock.monotonicMs()
  }

  async #run(): Promise<void> {
    try {
      for (let pauseMs = 0; this.#interest !== undefined;) pauseMs = await this.#round(pauseMs)
    } catch (thrown) {
      this.#failed(toError(thrown))
    }
    this.observations = new Observations()
    this.behindInDoubt = new Set()
    this.#running = undefined
  }

  /** Exchanges notices for at least `pauseMs`, and then reads the waits. @returns the next pause */
  async #round(pauseMs: number): Promise<number> {
    const plannedMs = this.#nowMs
    const planning = this.#parts.view.plan(pauseMs)
    const { delayMs, read } = planning instanceof Promise ? await this.#answerTo(planning) : planning
    const dueMs = this.#nowMs + delayMs
    while (this.#interest !== undefined && this.#nowMs < dueMs) await this.#step(this.#interest, dueMs)
    if (this.#interest === undefined) return 0
    const begunMs = this.#nowMs
    const waits = await this.#answerTo(read())
    this.#outdated = waits === undefined ? this.#outdated + 1 : 0
    if (this.#outdated === OUTDATED_MAX)
      this.obstacle = 'another program reads innodb_trx so often that the server never refreshes it'
    if (waits !== undefined) {
      this.obstacle = undefined
      this.observations.noteWaits(waits, { fromMs: plannedMs + delayMs, toMs: this.#nowMs })
      this.#findBranchesInDoubt()
    }
    const usualMs = this.#interest?.isChasing ? PAUSE_MS.chasing : PAUSE_MS.watching
    return Math.max(usualMs, Math.min(PAUSE_MS_MAX, 2 * (this.#nowMs - begunMs)))
  }

  async #step(interest: Interest, dueMs: number): Promise<void> {
    const announcements = interest.announcements()
    const { view, clock, random } = this.#parts
    const leftMs = Math.ceil(dueMs - this.#nowMs)
    const stepMs = Math.min(leftMs, Math.ceil(STEP_MS * (1 + random())))
    if (announcements.length === 0) await sleep(clock, stepMs)
    else await this.#answerTo(view.post(encodeNotice({ serial: ++this.#serial, announcements }), stepMs))
    if (!interest.isChasing || stepMs === leftMs || this.#interest === undefined) return
    const fromMs = this.#nowMs
    const notices = (await this.#answerTo(view.notices())).flatMap((words) => decodeNotice(words) ?? [])
    for (const notice of notices) this.observations.noteNotice('server', notice, { fromMs, toMs: this.#nowMs })
  }

  #findBranchesInDoubt(): void {
    if (this.observations.behindPrepared(IN_DOUBT_MS).size > 0) this.#outageUntilMs = this.#nowMs + OUTAGE_MS
    this.behindInDoubt = this.#nowMs < this.#outageUntilMs ? this.observations.behindPrepared(0) : new Set()
  }

  async #answerTo<T>(call: Promise<T>): Promise<T> {
    const begunMs = this.#nowMs
    this.#askedMs = begunMs
    try {
      const answer = await call
      this.#timeouts = 0
      return answer
    } catch (error) {
      const isTimeout = this.#interest !== undefined && this.#nowMs - begunMs >= ANSWER_MS_MAX
      this.#timeouts = isTimeout ? this.#timeouts + 1 : 0
      throw error
    } finally {
      this.#askedMs = undefined
    }
  }

  #failed(error: Error): void {
    const { name, view, logger } = this.#parts
    const advice = view.adviceOn(error)
    this.#retryAtMs = this.#nowMs + (advice === undefined ? RETRY_MS.failed : RETRY_MS.refused)
    if (advice === undefined) return logger.debug({ resource: name, err: error }, 'could not read the lock waits')
    this.obstacle = `${toError([...withCauses(error)].at(-1)).message}. ${advice}`
  }
}
