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
}

export interface SavepointEvent {
  readonly kind: 'savepoint' | 'release' | 'rollbackTo'
  /** Empty if the SQL does not show it. */
  readonly name: string
}

/** Follows the open savepoints of a branch. @returns the innermost one after the event */
export function nextSavepoint(
  innermost: Savepoint | undefined,
  { kind, name }: SavepointEvent,
  hasParallelWork: boolean,
): Savepoint | undefined {
  if (kind === 'savepoint') return { name, outer: innermost, isUnclear: hasParallelWork, isRolledBack: false }
  const named = name === '' ? undefined : withOuter(innermost).find((each) => each.name === name)
  if (named === undefined) {
    if (kind === 'rollbackTo') for (const each of withOuter(innermost)) each.isRolledBack = each.isUnclear = true
    return innermost
  }
  if (kind === 'release') return named.outer
  named.isRolledBack = true
  // The savepoint still exists, and later work in it may commit.
  return { ...named, isRolledBack: false }
}

/** The savepoint and those around it, innermost first. A rollback to any of them undoes its work, even after its release. */
export function withOuter(innermost: Savepoint | undefined): readonly Savepoint[] {
  const all: Savepoint[] = []
  for (let each = innermost; each !== undefined; each = each.outer) all.push(each)
  return all
}
