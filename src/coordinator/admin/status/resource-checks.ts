import { type Clock, type Logger, type Timer, toError } from '../../../base/index.ts'
import type { Resource, SetupProblem } from '../../../databases/sql/index.ts'

/**
 * A check is one small query per database, so changed settings are noticed soon. The members compare when each database
 * last answered; their threshold (consensus/replica/health/rules/diagnosis.ts) must stay above this interval.
 */
const CHECK_EVERY_MS = 3_000

export interface ResourceChecksParts {
  readonly resources: readonly Resource<unknown>[]
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Periodically checks the configured databases for settings that make transactions fail: two-phase commit disabled,
 * unsupported version, missing privileges. The resolver would not notice: with `max_prepared_transactions = 0`, a
 * server simply lists no prepared branches.
 */
export class ResourceChecks {
  readonly #parts: ResourceChecksParts
  /** The last message about each database, so that only changes are logged. */
  readonly #lastMessages = new Map<string, string>()
  readonly #fatal = new Map<string, string>()
  readonly #busy = new Set<string>()
  /** When each database last answered. Databases that failed their last check are omitted. */
  readonly #answeredMs = new Map<string, number>()
  #timer: Timer | undefined
  #closed = false

  constructor(parts: ResourceChecksParts) {
    this.#parts = parts
  }

  /** Checks immediately, and then periodically. */
  start(): void {
    this.#timer = this.#parts.clock.every(CHECK_EVERY_MS, () => this.#checkAll())
    this.#checkAll()
  }

  close(): void {
    this.#closed = true
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
  }

  /** Why transactions fail on this database until an operator changes its settings; undefined if no reason is known. */
  fatalOf(name: string): string | undefined {
    return this.#fatal.get(name)
  }

  /** The time since the last answer of each usable database, in ms. It grows while a check is pending. */
  answers(): ReadonlyMap<string, number> {
    const nowMs = this.#parts.clock.monotonicMs()
    return new Map([...this.#answeredMs].map(([name, atMs]) => [name, nowMs - atMs]))
  }

  #checkAll(): void {
    for (const resource of this.#parts.resources) void this.#check(resource)
  }

  async #check(resource: Resource<unknown>): Promise<void> {
    const { name } = resource
    // At most one pending check per database, even if it hangs.
    if (this.#busy.has(name)) return
    this.#busy.add(name)
    try {
      this.#found(name, await resource.check())
    } catch (thrown) {
      this.#failed(name, toError(thrown))
    }
    this.#busy.delete(name)
  }

  #found(name: string, findings: readonly SetupProblem[]): void {
    const fatal = findings.find(({ severity }) => severity === 'fatal')
    if (fatal === undefined) {
      this.#fatal.delete(name)
      this.#answeredMs.set(name, this.#parts.clock.monotonicMs())
    } else {
      this.#fatal.set(name, fatal.message)
      this.#answeredMs.delete(name)
    }
    if (!this.#hasChanged(name, findings.map(({ message }) => message).join('\n'))) return
    for (const { severity, what, message } of findings) {
      this.#parts.logger[severity === 'fatal' ? 'error' : 'warn']({ resource: name, what }, `${name}: ${message}`)
    }
  }

  #failed(name: string, error: Error): void {
    const { message } = error
    this.#answeredMs.delete(name)
    if (this.#hasChanged(name, message))
      this.#parts.logger.warn({ resource: name, err: error }, `can't check database ${name}: ${message}`)
  }

  #hasChanged(name: string, message: string): boolean {
    if (this.#closed || (this.#lastMessages.get(name) ?? '') === message) return false
    this.#lastMessages.set(name, message)
    return true
  }
}
