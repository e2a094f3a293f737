import { AsyncLocalStorage } from 'node:async_hooks'
import { systemClock, withinTime } from '../../base/index.ts'
import type { WriteWatch } from '../../client/index.ts'
import type { Send, StatementQueue } from '../../databases/sql/index.ts'
import { ambience, NESTED_WAIT_MS, NestedTransactionOpenError } from '../../databases/sql/index.ts'
import { ENDED, refusedHandle } from './orm-handles.ts'

/** A transaction that was passed as a handle. */
export interface SavepointPlace {
  readonly handle: unknown
  readonly resource: { readonly name: string }
  readonly connection: object
  /** Set inside a branch. `onLostWork` is called if a rollback undoes the statement of a concurrent caller. */
  readonly branch?: { readonly queue: StatementQueue; readonly onLostWork: () => void } | undefined
  readonly around?: SurroundingTransaction | undefined
}

/** P10: it must not commit a write of failed work that the rollback to the savepoint has missed. */
interface SurroundingTransaction {
  readonly writes: WriteWatch
  /** The work has failed with `error`, and may have written to another participant. */
  readonly onPartialWork: (error: unknown) => void
  /** The failed work writes again. */
  readonly onLateWork: () => void
}

/** The context of application code, such as the `work` of `once`, that runs in a savepoint. */
interface Scope extends SavepointPlace {
  readonly outer: Scope | undefined
  /** `outside()` and `transaction()` change this value, and thereby leave the scope. */
  readonly ambience: unknown
  readonly ended: PromiseWithResolvers<void>
  readonly name: string
  /** `undone` follows `failed` when a branch sends the rollback, which still undoes the statements that were queued before it. */
  state: 'open' | 'released' | 'failed' | 'undone'
  hasWrittenElsewhere?: boolean
}

const scopes = new AsyncLocalStorage<Scope>()
/** The open scope of a connection, or the one that is open directly inside another scope. */
const occupants = new WeakMap<object, Scope>()
/** The completion of the most recently queued scope, with the same keys. */
const turns = new WeakMap<object, Promise<unknown>>()

/** The handle that an enclosing call received for this database. Nested calls need not pass it again. */
export function inheritedHandle(resource: object): unknown {
  return enclosing().find((scope) => scope.resource === resource && scope.ambience === ambience())?.handle
}

/**
 * Keeps statements out of the savepoints of concurrent calls, whose rollback would undo them. Refuses those of work
 * whose own savepoint was rolled back.
 */
export function besideSavepoints(send: Send, place: SavepointPlace): Send {
  const late = (): Error => new NestedTransactionOpenError(place.resource.name, NESTED_WAIT_MS)
  return async (...statement) => {
    for (;;) {
      const other = occupants.get(levelOn(place))
      if (other === undefined) return send(...statement)
      await withinTime(systemClock, NESTED_WAIT_MS, other.ended.promise, late)
    }
  }
}

/**
 * Runs `work` in a savepoint, and rolls back to it if `work` fails. Concordat can't abort a transaction that is not its
 * own, and the caller may catch the error and commit. Concurrent calls on one connection take turns.
 *
 * @param send must not wait for other savepoints
 * @param check runs first in the call's turn
 */
export function inSavepoint<T>(
  send: Send,
  place: SavepointPlace,
  check: () => Promise<void>,
  work: () => Promise<T>,
): Promise<T> {
  const level = levelOn(place)
  const { around } = place
  const name = `concordat_work_${enclosing().length + 1}`
  const outer = scopes.getStore()
  const scope: Scope = {
    ...place,
    name,
    outer,
    ambience: ambience(),
    ended: Promise.withResolvers<void>(),
    state: 'open',
  }
  around?.writes.listeners.add(noteWrite)
  const run = async (): Promise<T> => {
    occupants.set(level, scope)
    // The application's concurrent statements on the handle do not wait for the savepoint.
    const unwatch = place.branch?.queue.watchSavepoint(name, () => enclosing().includes(scope), place.branch.onLostWork)
    try {
      await check()
      await send(`SAVEPOINT ${name}`)
      scope.hasWrittenElsewhere = false
      const result = await work().catch((error: unknown) => rollBack(error).then(() => Promise.reject(error)))
      await send(`RELEASE SAVEPOINT ${name}`)
      scope.state = 'released'
      return result
    } finally {
      unwatch?.()
      occupants.delete(level)
      scope.ended.resolve()
    }
  }
  const rollBack = async (error: unknown): Promise<void> => {
    scope.state = 'failed'
    if (around !== undefined && (scope.hasWrittenElsewhere || !around.writes.seesAllWrites)) around.onPartialWork(error)
    // This fails only if the whole transaction is lost.
    await send(`ROLLBACK TO SAVEPOINT ${name}`)
      .then(() => send(`RELEASE SAVEPOINT ${name}`))
      .catch(() => {})
  }
  const enter = (): Promise<T> => scopes.run(scope, run)
  const running = (turns.get(level) ?? Promise.resolve()).then(enter, enter)
  turns.set(level, running)
  return running
}

function noteWrite(writes: WriteWatch, participant: string | undefined, text?: string): void {
  for (const scope of enclosing()) {
    const { around, name, state } = scope
    if (around?.writes !== writes || state === 'released') continue
    const isElsewhere = scope.branch === undefined || participant !== scope.resource.name
    if (state === 'open') scope.hasWrittenElsewhere ||= isElsewhere
    else if (isElsewhere || (state === 'undone' && text !== `RELEASE SAVEPOINT ${name}`)) around.onLateWork()
    else if (text === `ROLLBACK TO SAVEPOINT ${name}`) scope.state = 'undone'
  }
}

/** The caller's innermost open scope on this connection, or else the connection. @throws InvalidOptionsError */
function levelOn({ connection, handle }: SavepointPlace): object {
  const own = enclosing().filter((scope) => scope.connection === connection)
  const hasFailed = ({ state }: Scope): boolean => state === 'failed' || state === 'undone'
  if (own.some((scope) => hasFailed(scope) && scope.handle === handle)) throw refusedHandle(ENDED)
  return own.find(({ state }) => state === 'open') ?? connection
}

/** The caller's scopes, innermost first. */
function enclosing(scope = scopes.getStore()): readonly Scope[] {
  if (scope === undefined) return []
  return scope.outer === undefined ? [scope] : [scope, ...enclosing(scope.outer)]
}
