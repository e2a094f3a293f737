import { AsyncLocalStorage } from 'node:async_hooks'
import type { Send } from '../../databases/sql/index.ts'
import { ambience } from '../../databases/sql/index.ts'

/**
 * The context of application code, such as the `work` of `once`, that runs in an ORM's or a driver's own transaction.
 */
interface Scope {
  readonly handle: unknown
  readonly resource: object
  readonly connection: object
  /** `outside()` and `transaction()` change this value, and thereby leave the scope. */
  readonly ambience: unknown
  readonly depth: number
}

const scopes = new AsyncLocalStorage<Scope>()
/** The completion of the most recently queued savepoint, keyed by its connection or by the enclosing scope. */
const turns = new WeakMap<object, Promise<unknown>>()

/** The handle that an enclosing call received for this database. Nested calls need not pass it again. */
export function inheritedHandle(resource: object): unknown {
  const scope = scopes.getStore()
  return scope?.resource === resource && scope.ambience === ambience() ? scope.handle : undefined
}

/**
 * Runs `work` in a savepoint, and rolls back to it if `work` fails. Concordat can't abort a transaction that is not its
 * own, and the caller may catch the error and commit. Concurrent calls on one connection take turns, because a rollback
 * would undo the others' work.
 */
export function inSavepoint<T>(
  send: Send,
  where: Pick<Scope, 'handle' | 'resource' | 'connection'>,
  work: () => Promise<T>,
): Promise<T> {
  const outer = scopes.getStore()
  const scope: Scope = { ...where, ambience: ambience(), depth: (outer?.depth ?? 0) + 1 }
  const name = `concordat_work_${scope.depth}`
  const run = async (): Promise<T> => {
    await send(`SAVEPOINT ${name}`)
    let result: T
    try {
      result = await scopes.run(scope, work)
    } catch (error) {
      // This fails only if the whole transaction is lost.
      await send(`ROLLBACK TO SAVEPOINT ${name}`)
        .then(() => send(`RELEASE SAVEPOINT ${name}`))
        .catch(() => {})
      throw error
    }
    await send(`RELEASE SAVEPOINT ${name}`)
    return result
  }
  const queue = outer?.connection === where.connection ? outer : where.connection
  const running = (turns.get(queue) ?? Promise.resolve()).then(run, run)
  turns.set(queue, running)
  return running
}
