import { type Logger, option, type Txid, toError, warn } from '../base/index.ts'
import { type Hook, type OrmHooks, type Savepoint, UnsafeCallError, withOuter } from '../databases/sql/index.ts'

/** How an attempt has ended. It is also `unknown` after an escape, because a part of the work may be committed. */
export type Ending = 'committed' | 'rolledBack' | 'unknown'

interface Registered {
  readonly after: Exclude<Ending, 'unknown'>
  readonly hook: Hook
  /** The innermost open savepoint of each branch at the registration. */
  readonly savepoints: readonly Savepoint[]
}

const aFunction = option.rule('a function', (value) => typeof value === 'function')

/**
 * What runs after one attempt of a transaction.
 *
 * 1. A hook shares the fate of the savepoints that were open when it was registered: after a rollback to one of them, it counts as
 *    rolled back although the transaction commits.
 * 2. No hook runs after an unknown outcome, and none can change the outcome.
 */
export class Hooks implements OrmHooks {
  readonly #registered: Registered[] = []
  readonly #restores: (() => void)[] = []

  afterCommit(hook: Hook, savepoints: readonly Savepoint[] = []): void {
    aFunction(hook, 'hook')
    this.#registered.push({ after: 'committed', hook, savepoints })
  }

  afterRollback(hook: Hook, savepoints: readonly Savepoint[] = []): void {
    aFunction(hook, 'hook')
    this.#registered.push({ after: 'rolledBack', hook, savepoints })
  }

  restoreOnFailure(restore: () => void): void {
    this.#restores.push(restore)
  }

  /** An error if a hook would be dropped or run because of a savepoint to which it may not belong. */
  get objection(): Error | undefined {
    const isUnclear = ({ savepoints }: Registered): boolean =>
      isUndone(savepoints) && savepoints.flatMap(withOuter).some(({ hasParallelWork }) => hasParallelWork)
    if (!this.#registered.some(isUnclear)) return undefined
    return new UnsafeCallError(
      'afterCommit() or afterRollback() was called while a nested transaction and other work ran in parallel, and the nested ' +
        'transaction was rolled back, so it is unclear whether the hook belongs to it. Await one before you start the other',
    )
  }

  /** Runs the hooks one after the other. Never throws. */
  async run(ending: Ending, txid: Txid, logger: Logger): Promise<void> {
    const report = (thrown: unknown): void => {
      const err = toError(thrown)
      warn(
        logger,
        { txid, err },
        `a hook of transaction ${txid} failed, which does not change its outcome: ${err.message}`,
      )
    }
    const restores = ending === 'committed' ? [] : this.#restores.toReversed()
    const due = this.#registered.filter(
      ({ after, savepoints }) => ending !== 'unknown' && after === (isUndone(savepoints) ? 'rolledBack' : ending),
    )
    for (const hook of [...restores, ...due.map(({ hook }) => hook)]) {
      try {
        await hook()
      } catch (error) {
        report(error)
      }
    }
  }
}

function isUndone(savepoints: readonly Savepoint[]): boolean {
  return savepoints.flatMap(withOuter).some(({ isRolledBack }) => isRolledBack)
}
