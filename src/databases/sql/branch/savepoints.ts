import type { SavepointEvent } from '../text/classify.ts'

/** A savepoint, from its creation or from the last rollback to it. */
export interface Savepoint {
  readonly name: string
  readonly outer: Savepoint | undefined
  /**
   * Whether code that runs while it is open may not share its fate: the transaction had parallel work when it was set, or a rollback
   * had an unknown target.
   */
  isUnclear: boolean
  isRolledBack: boolean
  /** Whether the running code is known to be inside of it: see `noteResponse`. */
  isCallerInside: boolean
  /** Whether the async context shows which code is inside of it, whatever runs in parallel. */
  readonly hasContext?: true
}

/** Follows the open savepoints of a branch. @returns the innermost one after the event */
export function nextSavepoint(
  innermost: Savepoint | undefined,
  { kind, name }: SavepointEvent,
  hasParallelWork: boolean,
): Savepoint | undefined {
  if (kind === 'savepoint')
    return { name, outer: innermost, isUnclear: hasParallelWork, isRolledBack: false, isCallerInside: false }
  const named = name === '' ? undefined : withOuter(innermost).find((each) => each.name === name)
  if (named === undefined) {
    if (kind === 'rollbackTo') for (const each of withOuter(innermost)) each.isRolledBack = each.isUnclear = true
    return innermost
  }
  if (kind === 'release') return named.outer
  named.isRolledBack = true
  // The savepoint still exists, and later work in it may commit.
  return { ...named, isRolledBack: false, isCallerInside: false }
}

/** A response reaches a callback one tick later, and a driver or an ORM may add another. */
const RESPONSE_TICKS = 2

/**
 * Called when a statement in the savepoint has ended. BEGIN is only a statement, so the code after it has the same async context as
 * code that runs in parallel. But Node.js runs all promise continuations of this response before these ticks, and any timer or other
 * I/O only after them. So the code that runs until then has waited for this statement, and shares its fate.
 */
export function noteResponse(savepoint: Savepoint): void {
  savepoint.isCallerInside = true
  process.nextTick(forgetResponse, savepoint, RESPONSE_TICKS)
}

export function forgetResponse(savepoint: Savepoint, ticks = 0): void {
  // A tick that is queued by a tick would run before the promise continuations.
  if (ticks > 0) queueMicrotask(() => process.nextTick(forgetResponse, savepoint, ticks - 1))
  else savepoint.isCallerInside = false
}

/** The savepoint and those around it, innermost first. A rollback to any of them undoes its work, even after its release. */
export function withOuter(innermost: Savepoint | undefined): readonly Savepoint[] {
  const all: Savepoint[] = []
  for (let each = innermost; each !== undefined; each = each.outer) all.push(each)
  return all
}
