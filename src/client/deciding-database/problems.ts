import { type Clock, type Logger, toError, warn } from '../../base/index.ts'
import type { RecoveryProblem } from '../../protocol/index.ts'

export interface Obstacle extends RecoveryProblem {
  /** False while it may still go away by itself. */
  readonly needsOperator: boolean
}

/** The failures of an operation since it last succeeded. Times are monotonic. */
export interface Failure {
  readonly error: Error
  readonly firstMs: number
  readonly lastMs: number
}

/** Longer than a restart or an ordinary failover. */
export const TRANSIENT_MS_MAX = 30_000
/** A problem that returns within this time is not reported again. */
const REPEAT_MS = 600_000
/** Of one kind, within `REPEAT_MS`. */
const WARNINGS_MAX = 10

const CONSEQUENCES = {
  listing: (name: string) => `recovery can't list the prepared branches of "${name}", so they may keep their locks`,
  inquiry: (name: string) => `recovery can't use the decisions in "${name}", so prepared branches keep their locks`,
  finishing: (name: string) => `recovery can't end a prepared branch in "${name}", which keeps its locks`,
  cleanUp: (name: string) => `old rows in "${name}" can't be deleted`,
} as const

export function failedAgain(before: Failure | undefined, thrown: unknown, nowMs: number): Failure {
  return { error: toError(thrown), firstMs: before?.firstMs ?? nowMs, lastMs: nowMs }
}

export function obstacleOf(kind: keyof typeof CONSEQUENCES, resource: string, failure: Failure): Obstacle {
  const { error, firstMs, lastMs } = failure
  const needsOperator = (error as { retryable?: unknown }).retryable === false || lastMs - firstMs >= TRANSIENT_MS_MAX
  return { kind, resource, message: `${CONSEQUENCES[kind](resource)}: ${error.message}`, needsOperator }
}

/** One problem for each cause: all branches of a transaction, or of an unavailable database, have the same one. */
export function problemsOf(obstacles: readonly Obstacle[]): readonly RecoveryProblem[] {
  const distinct = new Map(obstacles.map(({ needsOperator: _, ...problem }) => [keyOf(problem), problem]))
  return [...distinct.values()]
}

function keyOf({ kind, resource, txid, txids }: RecoveryProblem): string {
  return `${kind} ${txid ?? resource} ${txids?.[0] ?? ''}`
}

/** Reports each obstacle once. One that needs an operator is reported without a logger too. */
export class ObstacleLog {
  readonly #clock: Clock
  readonly #logger: Logger
  /** When each reported obstacle was last seen. */
  readonly #seenMs = new Map<string, number>()
  #warnings: readonly { readonly kind: string; readonly atMs: number }[] = []

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  note(obstacles: readonly Obstacle[]): void {
    const nowMs = this.#clock.monotonicMs()
    for (const obstacle of obstacles) {
      const key = `${keyOf(obstacle)} ${obstacle.needsOperator}`
      if (!this.#seenMs.has(key)) this.#report(obstacle, nowMs)
      this.#seenMs.set(key, nowMs)
    }
    for (const [key, seenMs] of this.#seenMs) if (nowMs - seenMs > REPEAT_MS) this.#seenMs.delete(key)
  }

  #report({ needsOperator, message, ...details }: Obstacle, nowMs: number): void {
    const { kind } = details
    // A clean-up that fails once delays nothing.
    if (!needsOperator) return this.#logger[kind === 'cleanUp' ? 'info' : 'warn'](details, message)
    this.#warnings = this.#warnings.filter(({ atMs }) => nowMs - atMs <= REPEAT_MS)
    const number = this.#warnings.filter((each) => each.kind === kind).length + 1
    if (number > WARNINGS_MAX) return
    this.#warnings = [...this.#warnings, { kind, atMs: nowMs }]
    const more = number === WARNINGS_MAX ? ' (further warnings of this kind are suppressed; run concordat doctor)' : ''
    warn(this.#logger, details, `${message}${more}`)
  }
}
