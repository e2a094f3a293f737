/** The private members of an entity that describe it. A reference and an embeddable have them too. */
export interface Described {
  readonly __meta: {
    readonly embeddable?: boolean
    readonly props: readonly { readonly name: string; readonly getter?: boolean; readonly setter?: boolean }[]
  }
}

/**
 * Everything in an entity as a flat list, with other entities by identity. MikroORM's own snapshot needs their keys, and calls the
 * application's getters.
 */
export function contentOf(entity: Described): readonly unknown[] {
  const seen = new Set<object>()
  const leavesOf = (value: unknown): readonly unknown[] => {
    if (typeof value !== 'object' || value === null || isEntity(value) || seen.has(value)) return [value]
    seen.add(value)
    if (value instanceof Date) return [value.getTime()]
    if (ArrayBuffer.isView(value))
      return [Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('latin1')]
    // Only its identity shows that an object with private state, such as a date of Temporal, was replaced.
    return [value, ...membersOf(value).flatMap(leavesOf)]
  }
  const stored = entity.__meta.props.filter(({ getter, setter }) => !getter || setter)
  return stored.flatMap(({ name }) => leavesOf(Reflect.get(entity, name)))
}

export function isSameContent(first: readonly unknown[], second: readonly unknown[]): boolean {
  return first.length === second.length && first.every((value, at) => Object.is(value, second[at]))
}

function isEntity(value: object): boolean {
  return '__helper' in value && (value as Partial<Described>).__meta?.embeddable !== true
}

function membersOf(value: object): readonly unknown[] {
  if (value instanceof Map) return [...value].flat()
  if (value instanceof Set) return [...value]
  return (value as { getItems?(checks: false): unknown[] }).getItems?.(false) ?? Object.entries(value).flat()
}
