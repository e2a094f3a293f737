/** Data that may have been read a while ago. */
export interface Aged {
  /** When its oldest part was read; undefined if all of it is current. */
  readonly staleSinceMs?: number | undefined
}

export function oldestOf(parts: readonly Aged[]): Aged {
  const times = parts.flatMap(({ staleSinceMs }) => staleSinceMs ?? [])
  return times.length === 0 ? {} : { staleSinceMs: Math.min(...times) }
}
