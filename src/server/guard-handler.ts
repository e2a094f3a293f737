import { ConcordatError } from '../base/index.ts'
import type { Coordinator } from '../coordinator/index.ts'
import { type DecisionLog, NotLeaderError } from '../replica/index.ts'
import type { Guard } from '../txn/index.ts'

/** The guarded span of txids; null without a guard. */
export interface GuardAnswer {
  readonly guard: Guard | null
}

/** The leadership was lost, so the guard may or may not be lifted. */
class GuardNotLiftedError extends ConcordatError {
  readonly code = 'GUARD_NOT_LIFTED'
  override readonly retryable = true
}

/** Shows and lifts the guard. */
export class GuardHandler {
  readonly #coordinator: Coordinator
  readonly #log: DecisionLog

  constructor(coordinator: Coordinator, log: DecisionLog) {
    this.#coordinator = coordinator
    this.#log = log
  }

  async show(): Promise<GuardAnswer> {
    await this.#log.readBarrier()
    return { guard: this.#coordinator.guard ?? null }
  }

  async lift(reason: string): Promise<GuardAnswer> {
    // Only the leader can lift the guard; the error names it.
    const { leading, leader } = this.#coordinator.status()
    if (!leading) throw new NotLeaderError(leader)
    const lifted = await new Promise<boolean>((resolve) => this.#coordinator.liftGuard(reason, resolve))
    if (!lifted)
      throw new GuardNotLiftedError(
        'this coordinator lost the leadership, so the guard may or may not be lifted; check with concordat guard',
      )
    return await this.show()
  }
}
