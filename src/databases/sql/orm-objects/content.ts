/** Everything in a value as a flat list. Two of them show whether the value was changed in place. */
export type Content = readonly unknown[]

/** @param membersOf returns the members of an object that needs special treatment, and undefined for any other */
export function flatten(root: unknown, membersOf: (value: object) => Content | undefined): Content {
  const seen = new Set<object>()
  const leavesOf = (value: unknown): Content => {
    if (typeof value !== 'object' || value === null || seen.has(value)) return [value]
    seen.add(value)
    if (value instanceof Date) return [value.getTime()]
    if (ArrayBuffer.isView(value))
      return [Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('latin1')]
    // Only its identity shows that an object with private state, such as a date of Temporal, was replaced.
    return [value, ...(membersOf(value) ?? entriesOf(value)).flatMap(leavesOf)]
  }
  return leavesOf(root)
}

export function isSameContent(first: Content, second: Content): boolean {
  return first.length === second.length && first.every((value, at) => Object.is(value, second[at]))
}

function entriesOf(value: object): Content {
  return value instanceof Set ? [...value] : (value instanceof Map ? [...value] : Object.entries(value)).flat()
}
