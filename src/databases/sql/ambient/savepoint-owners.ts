import { AsyncLocalStorage } from 'node:async_hooks'
import { UnsafeCallError } from '../errors.ts'
import { isPlainRead } from '../sql-text.ts'
import { warnOnce } from '../warn-once.ts'
import { ambientTransaction } from './context.ts'
import type { SavepointEvent } from './savepoints.ts'

interface Owned {
  readonly name: string
  /** A call of `owningSavepoints`, or else the sender. */
  readonly owner: unknown
}

/** The calls of `owningSavepoints` around the running code, innermost first. */
const calls = new AsyncLocalStorage<readonly symbol[]>()

const UNDONE =
  'the rollback to a savepoint also undid a statement of other code. Await the end of the savepoint before you start other work. ' +
  'If you set it in SQL, send its statements on the same client'

/** The savepoints that `work` sets may undo the statements of its async context, whichever sender they have, and no others. */
export function owningSavepoints<T>(work: () => T): T {
  return calls.run([Symbol(), ...(calls.getStore() ?? [])], work)
}

/**
 * P10: a bare SAVEPOINT does not keep other senders out of the branch, so its rollback may undo their writes.
 *
 * 1. Each owner has its own stack, because parallel owners use the same names. Their savepoint statements count as writes: they change
 *    which savepoint a name refers to.
 * 2. Each plain call is a sender of its own, so a savepoint that plain calls set and roll back is not checked.
 */
export class SavepointOwners {
  readonly #stacks = new Map<unknown, Owned[]>()
  /** The savepoints after which only their owners have written. */
  readonly #exclusive = new Set<Owned>()

  /** Call it before a statement is sent, in the async context of its caller. */
  noteStatement(text: string | undefined, sender: unknown): void {
    if (this.#exclusive.size === 0 || isPlainRead(text)) return
    for (const savepoint of this.#exclusive) if (!isCaller(savepoint.owner, sender)) this.#exclusive.delete(savepoint)
  }

  /** @returns why the branch must not commit */
  noteEvent({ kind, name }: SavepointEvent, sender: unknown): Error | undefined {
    // Concordat's own savepoints have their own checks.
    if (name.startsWith('concordat_')) return undefined
    const owner = calls.getStore()?.[0] ?? sender
    const stack = this.#stacks.get(owner) ?? []
    if (kind === 'savepoint') {
      stack.push({ name, owner })
      this.#stacks.set(owner, stack)
      this.#exclusive.add(stack.at(-1)!)
      return undefined
    }
    const index = stack.findLastIndex((each) => each.name === name)
    if (index >= 0)
      for (const ended of stack.splice(kind === 'release' ? index : index + 1)) this.#exclusive.delete(ended)
    // TypeORM derives names from a counter, so parallel calls roll back to each other's savepoints.
    const target = stack[index] ?? stack[0]
    if (kind === 'release' || target === undefined || this.#exclusive.has(target)) return undefined
    // A released program may mean to undo the work of another sender.
    if (owner === sender && ambientTransaction()?.isStrict !== true) return void warnOnce(UNDONE)
    return new UnsafeCallError(UNDONE)
  }
}

function isCaller(owner: unknown, sender: unknown): boolean {
  if (typeof owner === 'symbol') return calls.getStore()?.includes(owner) === true
  // Under `strict`, a guest is a helper method with the raw connection, which may be the owner's.
  return owner === sender || sender === 'guest'
}
