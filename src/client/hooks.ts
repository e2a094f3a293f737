import { type Logger, option, type Txid, toError, warn } from '../base/index.ts'
import {
  ambientTransaction,
  bindToApplication,
  detached,
  type Hook,
  type OrmHooks,
  refuse,
  type Savepoint,
  withOuter,
} from '../databases/sql/index.ts'
import { checkEager } from './lazy-work.ts'

/** How an attempt has ended. It is also `unknown` after an escape, because a part of the work may be committed. */
export type Ending = 'committed' | 'rolledBack' | 'unknown'

interface Registered {
  readonly after: Exclude<Ending, 'unknown'>
  readonly hook: Hook
  /** The innermost open savepoint of each branch at the registration. */
  readonly savepoints: readonly Savepoint[]
  /** Those of them in which the registering code is known to have run. */
  readonly own: readonly Savepoint[]
}

const aFunction = option.rule('a function', (value) => typeof value === 'function')

/**
 * What runs after one attempt of a transaction.
 *
 * 1. A hook shares the fate of the savepoints that were open when it was registered: after a rollback to one of them, it counts as
 *    rolled back although the transaction commits. If the hook may have come from parallel code instead, the transaction aborts.
 * 2. No hook runs after an unknown outcome, which is logged, and none can change the outcome.
 * 3. A callback may outlive its failed attempt, for example after a timeout. Its `afterRollback` hooks then run at once.
 * 4. A hook runs outside the transaction, but otherwise in the async context of its registration, as a timer does.
 */
export class Hooks implements OrmHooks {
  readonly #registered: Registered[] = []
  readonly #restores: (() => void)[] = []
  #ended: { readonly ending: Ending; readonly txid: Txid; readonly logger: Logger } | undefined

  afterCommit(hook: Hook, savepoints: readonly Savepoint[] = []): void {
    this.#register('committed', hook, savepoints)
  }

  afterRollback(hook: Hook, savepoints: readonly Savepoint[] = []): void {
    this.#register('rolledBack', hook, savepoints)
    if (this.#ended !== undefined) void this.run(this.#ended.ending, this.#ended.txid, this.#ended.logger)
  }

  restoreOnFailure(restore: () => void): void {
    this.#restores.push(restore)
  }

  /** An error if a hook would be dropped or run because of a savepoint to which it may not belong. */
  get objection(): Error | undefined {
    if (!this.#registered.some(isAmbiguous)) return undefined
    return refuse(
      'a nested transaction was rolled back, and it is unclear whether a hook of afterCommit() or afterRollback() belongs to it. ' +
        'Register the hook while no nested transaction is open, or directly after awaiting one of its statements, with no other work ' +
        'in parallel. Write the name of a savepoint in plain ASCII, not as a placeholder',
      'nothing',
    )
  }

  /** Runs the hooks one after the other. Never throws. */
  async run(ending: Ending, txid: Txid, logger: Logger): Promise<void> {
    this.#ended = { ending, txid, logger }
    const [registered, restores] = [this.#registered.splice(0), this.#restores.splice(0)]
    if (ending !== 'committed') for (const restore of restores.toReversed()) await runHook(restore, txid, logger)
    if (ending === 'unknown') {
      if (registered.length === 0) return
      // Sagas, inboxes and joined calls have no caller that receives the error.
      return warn(logger, { txid }, `the hooks of transaction ${txid} did not run, because its outcome is unknown here`)
    }
    for (const { after, hook, savepoints } of registered) {
      if (after === (isUndone(savepoints) ? 'rolledBack' : ending)) await runHook(hook, txid, logger)
    }
  }

  #register(after: Registered['after'], hook: Hook, savepoints: readonly Savepoint[]): void {
    aFunction(hook, 'hook')
    const own = savepoints.filter((each) => each.isCallerInside)
    this.#registered.push({ after, hook: bindToApplication(hook), savepoints, own })
  }
}

async function runHook(hook: Hook, txid: Txid, logger: Logger): Promise<void> {
  try {
    // The context may belong to a transaction that has ended, and would refuse the hook's queries.
    checkEager('a hook', await (ambientTransaction() === undefined ? hook() : detached(hook)))
  } catch (thrown) {
    const err = toError(thrown)
    warn(
      logger,
      { txid, err },
      `a hook of transaction ${txid} failed, which does not change its outcome: ${err.message}`,
    )
  }
}

function isAmbiguous({ savepoints, own }: Registered): boolean {
  if (isUndone(own.filter(({ hasContext }) => hasContext))) return false
  return isUndone(savepoints) && (!isUndone(own) || savepoints.flatMap(withOuter).some(({ isUnclear }) => isUnclear))
}

function isUndone(savepoints: readonly Savepoint[]): boolean {
  return savepoints.flatMap(withOuter).some(({ isRolledBack }) => isRolledBack)
}
