export interface Check {
  readonly model: 'fleet' | 'deciding' | 'shards' | 'keys' | 'serializable'
  readonly kind: 'design' | 'reachable' | 'variant' | 'limit'
  readonly name: string
  readonly variant?: string
  readonly scenario: readonly string[]
  readonly properties: readonly string[]
  readonly expected: 'holds' | 'violated'
  readonly isQuick: boolean
}

export const CHECKS: readonly Check[]
