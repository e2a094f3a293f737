/** What each checker claims, and what it counts. */
export const CHECKS = {
  atomic: { claim: 'A transfer is in both databases or in neither', unit: 'transfers' },
  balanced: { claim: 'The total is unchanged, and each balance agrees with its entries', unit: 'accounts' },
  durable: { claim: 'A transfer that returned is in both databases', unit: 'acknowledged transfers' },
  aborted: { claim: 'A transfer that was reported as aborted is in neither database', unit: 'aborted transfers' },
  outcomes: { claim: 'What outcome() answers agrees with the data', unit: 'definite answers' },
  recovered: { claim: 'No branch stays prepared after the faults have ended', unit: 'databases' },
  serializable: { claim: 'The history is strictly serializable', unit: 'committed transactions' },
  once: { claim: 'A request takes effect at most once', unit: 'repeated requests' },
  result: { claim: 'Every call returns the result of its request’s committed execution', unit: 'results' },
  delivered: { claim: 'The message of a committed transaction is processed', unit: 'committed messages' },
  deduplicated: { claim: 'No message is processed twice', unit: 'redelivered messages' },
  withheld: { claim: 'No message of an aborted transaction is processed', unit: 'rollbacks after a send' },
  checkouts: { claim: 'A checkout takes effect exactly once in every database', unit: 'checkouts' },
} as const

export type CheckName = keyof typeof CHECKS

export interface Check {
  readonly name: CheckName
  /** The number of cases that could have violated it. A check of none proves nothing. */
  readonly examined: number
  readonly violations: number
  /** The first violations. */
  readonly examples: readonly string[]
}

/** A count that shows how hard the run was. */
export type Fact = readonly [what: string, count: number]

export interface Audit {
  readonly checks: readonly Check[]
  readonly facts: readonly Fact[]
}

const EXAMPLES_MAX = 3

export function check(name: CheckName, examined: number, violations: readonly string[]): Check {
  return { name, examined, violations: violations.length, examples: violations.slice(0, EXAMPLES_MAX) }
}

export const PRODUCTS = ['PostgreSQL', 'MariaDB'] as const

/** The items of each key, in their order. */
export function grouped<Item>(items: readonly Item[], keyOf: (item: Item) => string): Map<string, Item[]> {
  const groups = new Map<string, Item[]>()
  for (const item of items) {
    const key = keyOf(item)
    if (groups.get(key)?.push(item) === undefined) groups.set(key, [item])
  }
  return groups
}
