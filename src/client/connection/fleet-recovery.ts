import type { Clock, Timer } from '../../base/index.ts'
import { detached } from '../../databases/sql/index.ts'
import type { RecoverySource, Refusal, ResolveReport } from '../../protocol/index.ts'
import { CoordinatorUnavailableError, RequestRefusedError } from '../errors.ts'

/** Sends an admin request to the leader. @returns its answer as JSON. Never rejects */
export type AskLeader = (method: 'recovery.oldest' | 'recovery.resolve', timeoutMs: number) => Promise<string | Refusal>

const POLL_MS = 5_000
/** The pause after the answer of a new leader that does not know the age yet. */
const RETRY_MS = 500
/** An older answer says nothing about the present. */
const STALE_MS = 3 * POLL_MS
/** Enough for two scans of a database that does not answer. */
const RESOLVE_MS = 60_000

/** The recovery that a fleet's leader does, as an application sees it. It sends nothing before its first use. */
export class FleetRecovery implements RecoverySource {
  readonly #ask: AskLeader
  readonly #clock: Clock
  /** The latest answer. Before the first, `ageMs` is NaN, and `atMs` is the time of the first read. */
  #latest = { ageMs: Number.NaN, atMs: Number.NEGATIVE_INFINITY }
  /** Why the latest request was refused, unless the cause is temporary. */
  #refusal: Refusal | undefined
  #timer: Timer | undefined
  #running: Promise<unknown> = Promise.resolve()
  #queued: Promise<ResolveReport> | undefined
  #isClosed = false

  constructor(ask: AskLeader, clock: Clock) {
    this.#ask = ask
    this.#clock = clock
  }

  get oldestInDoubtMs(): number {
    const nowMs = this.#clock.monotonicMs()
    if (this.#timer === undefined) this.#beginPolling(nowMs)
    if (this.#refusal !== undefined) throw errorOf(this.#refusal, 'oldestInDoubtMs')
    const { ageMs, atMs } = this.#latest
    const elapsedMs = Math.round(nowMs - atMs)
    if (ageMs > 0) return ageMs + elapsedMs
    return elapsedMs > STALE_MS ? elapsedMs : ageMs
  }

  /** Concurrent calls share the next request, because a coordinator closes a connection that has too many. */
  resolve(): Promise<ResolveReport> {
    if (this.#queued !== undefined) return this.#queued
    const queued = this.#running.then(() => {
      this.#queued = undefined
      return this.#resolve()
    })
    this.#queued = queued
    this.#running = queued.catch(() => {})
    return queued
  }

  close(): void {
    this.#isClosed = true
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer)
  }

  async #resolve(): Promise<ResolveReport> {
    const answer = await this.#ask('recovery.resolve', RESOLVE_MS)
    if (typeof answer !== 'string') throw errorOf(answer, 'resolve()')
    // So that `oldestInDoubtMs` agrees with the report.
    await this.#update()
    return JSON.parse(answer) as ResolveReport
  }

  #beginPolling(nowMs: number): void {
    // Nothing was asked since the last `resolve()`, so the age of its answer is no sign of an outage.
    if (nowMs - this.#latest.atMs > STALE_MS) this.#latest = { ageMs: Number.NaN, atMs: nowMs }
    this.#pollAfter(0)
  }

  #pollAfter(delayMs: number): void {
    if (this.#isClosed) return
    const poll = async (): Promise<void> => this.#pollAfter(await this.#update())
    this.#timer = detached(() => this.#clock.after(delayMs, () => void poll()))
  }

  /** @returns the pause before the next request */
  async #update(): Promise<number> {
    const answer = await this.#ask('recovery.oldest', POLL_MS)
    this.#refusal = typeof answer === 'string' || answer.retryable ? undefined : answer
    if (typeof answer !== 'string') return POLL_MS
    const { ageMs } = JSON.parse(answer) as { readonly ageMs: number | null }
    if (ageMs === null) return RETRY_MS
    this.#latest = { ageMs, atMs: this.#clock.monotonicMs() }
    return POLL_MS
  }
}

function errorOf(refusal: Refusal, member: string): Error {
  const { message, retryable } = refusal
  if (retryable)
    return new CoordinatorUnavailableError(`${member} got no answer from the leading coordinator: ${message}`)
  return new RequestRefusedError(refusal)
}
