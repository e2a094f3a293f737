import { framesOf, inFrame } from '../context/context.ts'
import type { SavepointEvent } from '../text/classify.ts'

/** A library's call that runs one nested transaction. */
class SavepointFrame {
  /** The first savepoint that was set in it. */
  savepoint: Owned | undefined
}

/** Such a call, or the application's callback in it. The library's own code, and its subscribers, go on after the callback has failed. */
class Part {
  readonly of: SavepointFrame
  hasFailed = false

  constructor(of: SavepointFrame) {
    this.of = of
  }
}

type Callback = (...args: never[]) => unknown

/** A savepoint. Its owner is its frame, if it has one, and otherwise its sender. */
interface Owned {
  readonly owners: SavepointOwners
  readonly name: string
  readonly sender: object
  readonly frame: SavepointFrame | undefined
  /** Whether parallel code was using its sender when it was set. */
  readonly isShared: boolean
  hasWrites: boolean
  isRolledBack: boolean
}

const UNDONE =
  'the rollback of a nested transaction also undid a statement of other code, or rows that such code has read. Inside a nested ' +
  'transaction, use its handle, and pass that to send(). Beside one, await its end first'

const OVERLAPPED =
  'a savepoint was rolled back while parallel code used its connection, so it may have undone too much or too little. ' +
  'Run savepoints one at a time, and await all work inside and beside them (Promise.all does not after a failure)'

/**
 * Runs a library's call that sets a savepoint, calls the application, and ends the savepoint. The async context then shows which
 * statements belong to that savepoint, whichever handle sends them.
 *
 * @param call gets a function that wraps the application's callback
 */
export function owningSavepoints<T>(call: (own: <F extends Callback>(callback: F) => F) => T): Promise<Awaited<T>> {
  const frame = new SavepointFrame()
  const inPart = async <R>(work: () => R): Promise<Awaited<R>> => {
    const part = new Part(frame)
    try {
      return await inFrame(part, work)
    } catch (error) {
      part.hasFailed = true
      throw error
    }
  }
  const own = <F extends Callback>(callback: F): F => ((...args) => inPart(() => callback(...args))) as F
  return inFrame(frame, () => inPart(() => call(own)))
}

/**
 * P10: every savepoint of a branch has one owner, and its rollback must undo only the owner's work.
 *
 * 1. Parallel owners use the same names, so each finds its own savepoints. Another's savepoint statement counts as a write, because it
 *    changes which savepoint a name refers to.
 * 2. Without a frame, parallel code may share the sender. That shows only if one of its statements is waiting when the SAVEPOINT or the
 *    ROLLBACK TO ends: the owner awaits those.
 * 3. Each plain call is a sender of its own. For their savepoints, any waiting statement is a sign of parallel code, and the only one.
 */
export class SavepointOwners {
  /** In the order in which they were set. */
  readonly #open: Owned[] = []
  /** The savepoints whose rollback would concern only their owners. */
  readonly #exclusive = new Set<Owned>()
  /** The names whose latest savepoint was set beside parallel code. */
  readonly #overlapped = new Set<string>()
  #sent = 0
  /** The sender of the latest SAVEPOINT, and the number of the last statement that had to wait for it. */
  #latest: { readonly sender: object; readonly lastWaiting: number } | undefined

  /** Whether the calling code has failed and its savepoint was rolled back, so that the rest of its work must not commit. */
  get isCallerRolledBack(): boolean {
    return framesOf(Part).some(
      ({ hasFailed, of: { savepoint } }) => hasFailed && savepoint?.owners === this && savepoint.isRolledBack,
    )
  }

  /**
   * Call it before a statement is sent, in the async context of its caller.
   *
   * @param effect a `guestRead` runs in another sender's nested transaction, and would not see its rows on a connection of its own
   */
  noteStatement(sender: object, effect: 'read' | 'guestRead' | 'write'): void {
    this.#sent += 1
    if (effect === 'read') return
    const frames = framesOf(SavepointFrame)
    for (const savepoint of this.#exclusive) {
      if (isOwner(savepoint, sender, frames)) savepoint.hasWrites ||= effect === 'write'
      else if (effect === 'write' || savepoint.hasWrites) this.#exclusive.delete(savepoint)
    }
  }

  /**
   * Call it when a statement has succeeded, in the async context of its caller.
   *
   * @param waiting the senders of the statements that will be sent next. Empty for a BEGIN or its ROLLBACK, which need not be awaited
   * @returns why the branch must not commit
   */
  noteEvent({ kind, name }: SavepointEvent, sender: object, waiting: readonly object[]): string | undefined {
    const frames = framesOf(SavepointFrame)
    if (kind === 'savepoint') return void this.#set(name, sender, frames[0], waiting)
    const own = this.#open.findLast(
      (each) => each.name === name && (each.sender === sender || isOwner(each, sender, frames)),
    )
    const target = own ?? this.#open.findLast((each) => isOwner(each, sender, frames))
    const isExclusive = target !== undefined && this.#exclusive.has(target)
    if (own !== undefined) this.#end(own, kind, isExclusive)
    if (kind === 'release') return undefined
    if (target !== undefined && !isExclusive) return UNDONE
    if (own?.frame !== undefined) return undefined
    const isParallel = own ? own.isShared || waiting.includes(sender) : waiting.length > 0 || this.#overlapped.has(name)
    return isParallel ? OVERLAPPED : undefined
  }

  #set(name: string, sender: object, innermost: SavepointFrame | undefined, waiting: readonly object[]): void {
    const previous = this.#latest
    this.#latest = waiting.length === 0 ? undefined : { sender, lastWaiting: this.#sent + waiting.length }
    // Those who wait for it, and the sender of another SAVEPOINT for which it has waited itself.
    const parallel = previous && this.#sent <= previous.lastWaiting ? [...waiting, previous.sender] : waiting
    this.#overlapped[parallel.length > 0 ? 'add' : 'delete'](name)
    const frame = innermost?.savepoint === undefined ? innermost : undefined
    const isShared = parallel.includes(sender)
    const savepoint: Owned = { owners: this, name, sender, frame, isShared, hasWrites: false, isRolledBack: false }
    if (frame !== undefined) frame.savepoint = savepoint
    this.#open.push(savepoint)
    this.#exclusive.add(savepoint)
  }

  /** The later savepoints end with it, unless they may be those of parallel code, which will still refer to them. */
  #end(savepoint: Owned, kind: 'release' | 'rollbackTo', isExclusive: boolean): void {
    const index = this.#open.lastIndexOf(savepoint)
    const ended = isExclusive ? this.#open.splice(index + 1) : []
    if (kind === 'release') ended.push(...this.#open.splice(index, 1))
    else savepoint.isRolledBack = true
    for (const each of ended) this.#exclusive.delete(each)
  }
}

function isOwner({ frame, sender: own }: Owned, sender: object, frames: readonly SavepointFrame[]): boolean {
  return frame === undefined ? own === sender : frames.includes(frame)
}
