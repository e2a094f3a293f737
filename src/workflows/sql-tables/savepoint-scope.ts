import { systemClock, withinTime } from '../../base/index.ts'
import type { WriteWatch } from '../../client/index.ts'
import type { Send } from '../../databases/sql/index.ts'
import {
  ambience,
  framesOf,
  inFrame,
  NESTED_WAIT_MS,
  NestedTransactionOpenError,
  owningSavepoints,
} from '../../databases/sql/index.ts'
import { ENDED, refusedHandle } from './orm-handles.ts'

/** A transaction that was passed as a handle. */
export interface SavepointPlace {
  readonly handle: unknown
  readonly resource: { readonly name: string }
  readonly connection: object
  /** Whether it is a nested transaction in a branch, which then guards the savepoint itself. */
  readonly isInBranch?: boolean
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

/** The frame of application code, such as the `work` of `once`, that runs in a savepoint. */
class Scope {
  readonly place: SavepointPlace
  /** `outside()` and `transaction()` change this value, and thereby leave the scope. */
  readonly ambience = ambience()
  readonly ended = Promise.withResolvers<void>()
  state: 'open' | 'released' | 'failed' = 'open'
  hasWrittenElsewhere = false

  constructor(place: SavepointPlace) {
    this.place = place
  }
}

/** The open scope of a connection, or the one that is open directly inside another scope. */
const occupants = new WeakMap<object, Scope>()
/** The completion of the most recently queued scope, with the same keys. */
const turns = new WeakMap<object, Promise<unknown>>()

/** The handle that an enclosing call received for this database. Nested calls need not pass it again. */
export function inheritedHandle(resource: object): unknown {
  return framesOf(Scope).find((scope) => scope.place.resource === resource && scope.ambience === ambience())?.place
    .handle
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
  const name = `concordat_work_${framesOf(Scope).length + 1}`
  const scope = new Scope(place)
  around?.writes.listeners.add(noteWrite)
  const run = async (): Promise<T> => {
    occupants.set(level, scope)
    try {
      await check()
      return await owningSavepoints((own) => attempt(own(work)))
    } finally {
      occupants.delete(level)
      scope.ended.resolve()
    }
  }
  const attempt = async (callback: typeof work): Promise<T> => {
    await send(`SAVEPOINT ${name}`)
    scope.hasWrittenElsewhere = false
    const result = await callback().catch((error: unknown) => rollBack(error).then(() => Promise.reject(error)))
    await send(`RELEASE SAVEPOINT ${name}`)
    scope.state = 'released'
    return result
  }
  const rollBack = async (error: unknown): Promise<void> => {
    scope.state = 'failed'
    if (around !== undefined && (scope.hasWrittenElsewhere || !around.writes.seesAllWrites)) around.onPartialWork(error)
    // This fails only if the whole transaction is lost.
    await send(`ROLLBACK TO SAVEPOINT ${name}`)
      .then(() => send(`RELEASE SAVEPOINT ${name}`))
      .catch(() => {})
  }
  const enter = (): Promise<T> => inFrame(scope, run)
  const running = (turns.get(level) ?? Promise.resolve()).then(enter, enter)
  turns.set(level, running)
  return running
}

function noteWrite(writes: WriteWatch, participant: string | undefined): void {
  for (const scope of framesOf(Scope)) {
    const { around, isInBranch, resource } = scope.place
    if (around?.writes !== writes || (isInBranch && participant === resource.name)) continue
    if (scope.state === 'open') scope.hasWrittenElsewhere = true
    else if (scope.state === 'failed') around.onLateWork()
  }
}

/** The caller's innermost open scope on this connection, or else the connection. @throws InvalidOptionsError */
function levelOn({ connection, handle }: SavepointPlace): object {
  const own = framesOf(Scope).filter(({ place }) => place.connection === connection)
  if (own.some(({ state, place }) => state === 'failed' && place.handle === handle)) throw refusedHandle(ENDED)
  return own.find(({ state }) => state === 'open') ?? connection
}
