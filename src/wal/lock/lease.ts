import { setTimeout as sleep } from 'node:timers/promises'
import { toError } from '../../base/index.ts'
import type { DirectoryLease } from '../disk.ts'
import { type HolderFile, lastHeartbeat } from './holder-file.ts'

// Periods, in heartbeat intervals. Each side measures them on its own clock, so clocks need not agree.

/** A holder may write for this period after the start of its last successful renewal. */
const VALID_INTERVALS = 2.5
/** A contender takes over after this period without a heartbeat. */
const SILENT_INTERVALS = 7
/** It then waits this period, in case the holder renewed its lease just before the takeover. */
const GRACE_INTERVALS = 3

/** The holder's side of a lease: renews it periodically, and on demand after a pause. */
export class RenewedLease implements DirectoryLease {
  readonly #renew: () => Promise<Error | undefined>
  readonly #validMs: number
  readonly #timer: NodeJS.Timeout
  readonly #lost = Promise.withResolvers<Error>()
  #loss: Error | undefined
  #renewal: Promise<void> | undefined
  #renewedMs = Number.NEGATIVE_INFINITY
  #renewedWallMs = 0
  #isStopped = false

  /**
   * @param renew sends a heartbeat; resolves to an error if the lock is lost, and rejects if that cannot be determined
   */
  constructor(heartbeatMs: number, renew: () => Promise<Error | undefined>) {
    this.#renew = renew
    this.#validMs = VALID_INTERVALS * heartbeatMs
    this.#timer = setInterval(() => this.#renewOnce().catch(() => undefined), heartbeatMs).unref()
  }

  get lost(): Promise<Error> {
    return this.#lost.promise
  }

  get isLost(): boolean {
    return this.#loss !== undefined
  }

  get isValid(): boolean {
    if (this.#loss !== undefined) return false
    // The monotonic clock stops while the machine is suspended, and the wall clock can be set back.
    return performance.now() - this.#renewedMs < this.#validMs && Date.now() - this.#renewedWallMs < this.#validMs
  }

  async confirm(): Promise<void> {
    while (!this.isValid) {
      if (this.#loss !== undefined) throw this.#loss
      if (this.#isStopped) throw new Error('the directory lock was released')
      await this.#renewOnce()
    }
  }

  /** Renews the lease one last time, so that `isLost` is current. */
  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await this.#renewOnce().catch(() => undefined)
    this.#isStopped = true
  }

  #renewOnce(): Promise<void> {
    this.#renewal ??= this.#runRenewal().finally(() => (this.#renewal = undefined))
    return this.#renewal
  }

  async #runRenewal(): Promise<void> {
    if (this.#loss !== undefined) return
    const [startMs, startWallMs] = [performance.now(), Date.now()]
    this.#loss = await this.#renew().catch((error) => {
      throw new Error(`the directory lock could not be renewed: ${toError(error).message}`, { cause: error })
    })
    if (this.#loss === undefined) {
      this.#renewedMs = startMs
      this.#renewedWallMs = startWallMs
    } else {
      clearInterval(this.#timer)
      this.#lost.resolve(this.#loss)
    }
  }
}

/** The contender's side: watches holder files until one has a heartbeat or is removed, or the lease expires. */
export async function watchLease(
  files: readonly HolderFile[],
  heartbeatMs: number,
): Promise<'renewed' | 'removed' | 'expired'> {
  const first = await Promise.all(files.map(lastHeartbeat))
  const startMs = performance.now()
  for (;;) {
    // The clock is read before the files, so that a pause of this process does not count as the holder's silence.
    const isExpired = performance.now() - startMs >= SILENT_INTERVALS * heartbeatMs
    const latest = await Promise.all(files.map(lastHeartbeat))
    if (latest.includes(undefined)) return 'removed'
    if (latest.some((time, index) => time !== first[index])) return 'renewed'
    if (isExpired) return 'expired'
    await sleep(heartbeatMs / 10)
  }
}

/** Waits until a holder whose files were just removed can no longer consider its lease valid. */
export function waitForGracePeriod(heartbeatMs: number): Promise<void> {
  return sleep(GRACE_INTERVALS * heartbeatMs)
}
