// Describes searches and their expected results. Names are those of a model's options.pml, in kebab case.

export interface Search {
  readonly kind: 'design' | 'reachable' | 'variant' | 'limit'
  readonly name: string
  readonly variant?: string
  readonly scenario: readonly string[]
  readonly properties: readonly string[]
  readonly expected: 'holds' | 'violated'
  /** Whether CI runs it. */
  readonly isQuick: boolean
}

export type Model = 'fleet' | 'deciding' | 'shards' | 'services' | 'keys' | 'serializable'

export interface Check extends Search {
  readonly model: Model
}

export function holds(name: string, scenario: readonly string[], properties: readonly string[]): Search {
  return { kind: 'design', name, scenario, properties, expected: 'holds', isQuick: true }
}

export function fails(kind: Search['kind'], name: string, scenario: readonly string[], property: string): Search {
  return { kind, name, scenario, properties: [property], expected: 'violated', isQuick: true }
}

/** One search for each property. The first property is the one that the rule serves directly; only its search is quick. */
export function variant(name: string, scenario: readonly string[], first: string, ...others: string[]): Search[] {
  const search = (property: string): Search => ({ ...fails('variant', name, scenario, property), variant: name })
  return [search(first), ...others.map(search).map(long)]
}

export function long(check: Search): Search {
  return { ...check, isQuick: false }
}
