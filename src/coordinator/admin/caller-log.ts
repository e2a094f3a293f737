import { type Clock, type Logger, RecentMap, truncate } from '../../base/index.ts'
import type { Caller } from '../access/index.ts'
import type { AdminAnswer } from '../admin-api/index.ts'

/** Methods that change the fleet or copy its state. A backup is logged once, at its beginning. */
const COMMANDS = /^(members\.(?!list)|transfer$|backup\.begin$|guard\.lift$|settle\.(force|acknowledge)$|approve$)/

/** The number of warnings logged per caller within WINDOW_MS. Further ones are only counted. */
const WARNINGS_MAX = 20
const WINDOW_MS = 60_000
const CALLERS_MAX = 1_000
/** Enough for the parameters of any valid command. */
const PART_CHARACTERS_MAX = 1_000

/**
 * Logs callers' commands and errors. The length of lines and the rate of warnings are bounded, so that no caller can
 * fill the disk.
 */
export class CallerLog {
  readonly #logger: Logger
  readonly #clock: Clock
  /** The warnings in each caller's current window, by name or host. */
  readonly #windows = new RecentMap<string, { readonly sinceMs: number; count: number }>(CALLERS_MAX)

  constructor(logger: Logger, clock: Clock) {
    this.#logger = logger
    this.#clock = clock
  }

  /**
   * Logs an operator's command with its result.
   * @param parameters undefined if it was refused before they were accepted
   */
  command(caller: Caller, method: string, parameters: unknown, answer: AdminAnswer): void {
    if (!COMMANDS.test(method)) return
    const { name, address } = caller
    const details = { method: truncate(method, 40), by: name, remoteAddress: address }
    const suffix = parameters === undefined ? '' : ` ${truncate(JSON.stringify(parameters), PART_CHARACTERS_MAX)}`
    const command = `${details.method}${suffix}, requested by ${name ?? 'a caller without a name'} at ${address}`
    if (answer.kind === 'result') return this.#logger.info(details, `${command}: done`)
    const { code, retryable } = answer
    const message = truncate(answer.message, PART_CHARACTERS_MAX)
    // The CLI retries automatically, at another node or a moment later.
    if (retryable) this.#logger.debug({ ...details, code }, `${command}: refused temporarily: ${message}`)
    else this.warn(caller, { ...details, code }, `${command}: refused with ${code}: ${message}`)
  }

  warn({ name, address }: Pick<Caller, 'name' | 'address'>, details: object, message: string): void {
    const key = name ?? address.replace(/:\d+$/, '')
    const nowMs = this.#clock.monotonicMs()
    const last = this.#windows.get(key)
    const window = last !== undefined && nowMs - last.sinceMs < WINDOW_MS ? last : { sinceMs: nowMs, count: 0 }
    this.#windows.set(key, window)
    window.count += 1
    if (window.count > WARNINGS_MAX) return
    const omitted = window === last ? 0 : (last?.count ?? 0) - WARNINGS_MAX
    const before = omitted > 0 ? ` (${omitted} earlier warnings about this caller were omitted)` : ''
    const after = window.count === WARNINGS_MAX ? ' (further warnings about this caller are omitted for a minute)' : ''
    this.#logger.warn(details, message + before + after)
  }
}
