import { AsyncLocalStorage } from 'node:async_hooks'
import { ambientTransaction } from '../context/context.ts'
import { UnsafeCallError } from '../errors.ts'
import { warnOnce } from '../warn-once.ts'
import type { SavepointEvent } from './savepoints.ts'

interface Owned {
  readonly name: string
  /** A call of `owningSavepoints`, or else the sender. */
  readonly owner: unknown
  /** Whether parallel code was using its sender when it was set. */
  readonly isShared: boolean
}

class OwningCall {
  hasFailed = false
}

/** The calls of `owningSavepoints` around the running code, innermost first. */
const calls = new AsyncLocalStorage<readonly OwningCall[]>()

const UNDONE =
  'the rollback to a savepoint also undid a statement of other code. Await the end of the savepoint before you start other work. ' +
  'If you set it in SQL, send its statements on the same client'

const OUTLIVED =
  'code has outlived its failed savepoint, and the rest of its work would not be rolled back. Await all work inside the callback'

const OVERLAPPED =
  'a savepoint was rolled back while parallel code used its connection, so it may have undone too much or too little. ' +
  'Run savepoints one at a time, and await all work inside and beside them (Promise.all does not after a failure)'

/** The savepoints that `work` sets may undo the statements of its async context, whichever sender they have, and no others. */
export async function owningSavepoints<T>(work: () => T): Promise<Awaited<T>> {
  const call = new OwningCall()
  try {
    return await calls.run([call, ...(calls.getStore() ?? [])], work)
  } catch (error) {
    call.hasFailed = true
    throw error
  }
}

/**
 * P10: a bare SAVEPOINT does not keep other senders out of the branch, so its rollback may undo their writes.
 *
 * 1. Each owner has its own stack, because parallel owners use the same names. Their savepoint statements count as writes: they change
 *    which savepoint a name refers to.
 * 2. Parallel code may share a sender, such as the handle of an ORM's transaction. It shows only if one of its statements is waiting when
 *    the SAVEPOINT or the ROLLBACK TO ends: the owner awaits those.
 * 3. Each plain call is a sender of its own. For their savepoints, any waiting statement is a sign of parallel code, and the only one.
 */
export class SavepointOwners {
  readonly #stacks = new Map<unknown, Owned[]>()
  /** The savepoints after which only their owners have written. */
  readonly #exclusive = new Set<Owned>()
  /** The names whose latest savepoint was set beside parallel code. */
  readonly #overlapped = new Set<string>()
  #sent = 0
  /** The sender of the latest SAVEPOINT, and the number of the last statement that had to wait for it. */
  #latest: { readonly sender: unknown; readonly lastWaiting: number } | undefined

  /** Call it before a statement is sent, in the async context of its caller. @returns why it must not be sent */
  noteStatement(isPlainRead: boolean, sender: unknown): Error | undefined {
    this.#sent += 1
    if (this.#stacks.size === 0 || isPlainRead) return undefined
    for (const savepoint of this.#exclusive) if (!isCaller(savepoint.owner, sender)) this.#exclusive.delete(savepoint)
    return calls.getStore()?.some((call) => call.hasFailed && this.#stacks.has(call)) ? suspect(OUTLIVED) : undefined
  }

  /**
   * @param waiting the senders of the statements that will be sent next
   * @returns why the branch must not commit
   */
  noteEvent({ kind, name }: SavepointEvent, sender: unknown, waiting: readonly unknown[]): Error | undefined {
    // Concordat's own savepoints have their own checks.
    if (name.startsWith('concordat_')) return undefined
    const owner = calls.getStore()?.[0] ?? sender
    const stack = this.#stacks.get(owner) ?? []
    if (kind === 'savepoint') {
      const parallel = this.#parallelSenders(sender, waiting)
      this.#overlapped[parallel.length > 0 ? 'add' : 'delete'](name)
      stack.push({ name, owner, isShared: parallel.includes(sender) })
      this.#stacks.set(owner, stack)
      this.#exclusive.add(stack.at(-1)!)
      return undefined
    }
    const index = stack.findLastIndex((each) => each.name === name)
    if (index >= 0)
      for (const ended of stack.splice(kind === 'release' ? index : index + 1)) this.#exclusive.delete(ended)
    // TypeORM derives names from a counter, so parallel calls roll back to each other's savepoints.
    const target = stack[index] ?? stack[0]
    if (kind === 'release') return undefined
    if (target === undefined) return waiting.length > 0 || this.#overlapped.has(name) ? suspect(OVERLAPPED) : undefined
    if (!this.#exclusive.has(target)) return owner === sender ? suspect(UNDONE) : new UnsafeCallError(UNDONE)
    return target.isShared || waiting.includes(sender) ? suspect(OVERLAPPED) : undefined
  }

  /** Those who wait for a SAVEPOINT, and the sender of another one for which it has waited itself. */
  #parallelSenders(sender: unknown, waiting: readonly unknown[]): readonly unknown[] {
    const previous = this.#latest
    this.#latest = waiting.length === 0 ? undefined : { sender, lastWaiting: this.#sent + waiting.length }
    return previous !== undefined && this.#sent <= previous.lastWaiting ? [...waiting, previous.sender] : waiting
  }
}

/** A released program may mean to undo the work of another sender, or may queue its statements without awaiting each. */
function suspect(message: string): Error | undefined {
  return ambientTransaction()?.isStrict === true ? new UnsafeCallError(message) : void warnOnce(message)
}

function isCaller(owner: unknown, sender: unknown): boolean {
  if (owner instanceof OwningCall) return calls.getStore()?.includes(owner) === true
  // Under `strict`, a guest is a helper method with the raw connection, which may be the owner's.
  return owner === sender || sender === 'guest'
}
