import type { Clock, Logger } from '../../base/index.ts'
import { RecentMap } from '../../base/index.ts'

/** How long further refusals of the same kind from the same host are only counted. */
const COUNTED_MS = 10 * 60_000
/** Limit of the remembered kinds, so that unknown hosts cannot fill the memory. */
const KINDS_MAX = 256

/** The logger for refused connections, for example pino. */
export type TransportLogger = Pick<Logger, 'info' | 'warn'>

interface RefusedConnection {
  readonly level: keyof TransportLogger
  /** `host:port`. */
  readonly remoteAddress: string
  /** Together with the host, identifies equal refusals. */
  readonly kind: string
  readonly code: string | undefined
  readonly why: string
  readonly details?: object
}

/**
 * Logs refused connections, repeated ones only once: a load balancer's probe arrives every few seconds, and so does a
 * client with a wrong address.
 */
export class RefusalLog {
  readonly #logger: TransportLogger | undefined
  readonly #clock: Clock
  /** The last logged refusals, by host and kind, oldest first. */
  readonly #kinds = new RecentMap<string, { readonly sinceMs: number; more: number }>(KINDS_MAX)

  constructor(logger: TransportLogger | undefined, clock: Clock) {
    this.#logger = logger
    this.#clock = clock
  }

  add({ level, remoteAddress, kind, code, why, details }: RefusedConnection): void {
    const key = `${remoteAddress.replace(/:\d+$/, '')} ${kind}`
    const nowMs = this.#clock.monotonicMs()
    const last = this.#kinds.get(key)
    if (last !== undefined && nowMs - last.sinceMs < COUNTED_MS) {
      last.more += 1
      return
    }
    this.#kinds.delete(key)
    this.#kinds.set(key, { sinceMs: nowMs, more: 0 })
    const more =
      last === undefined || last.more === 0 ? '' : ` (and ${last.more} more like it since the last such line)`
    this.#logger?.[level](
      { ...details, remoteAddress, code },
      `refused a connection from ${remoteAddress}${why}${more}`,
    )
  }
}
