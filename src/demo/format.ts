import type { VictimKind } from './statistics.ts'

/** A whole number with separators between the thousands. */
export function formatCount(value: number): string {
  return value.toLocaleString('en-US')
}

/** `1 leader`, `2 leaders`. */
export function plural(value: number, noun: string): string {
  return `${formatCount(value)} ${noun}${value === 1 ? '' : 's'}`
}

const NOUNS = {
  leader: 'leader',
  coordinator: 'follower',
  application: 'application',
  participant: 'participant',
  database: 'database',
  etcd: 'etcd member',
} as const satisfies Record<VictimKind, string>

/** The kills as a list in prose. */
export function describeKills(kills: Readonly<Record<VictimKind, number>>): string {
  const text = Object.entries(NOUNS)
    .filter(([kind]) => kills[kind as VictimKind] > 0)
    .map(([kind, noun]) => plural(kills[kind as VictimKind], noun))
  const last = text.pop() ?? 'nothing'
  return text.length === 0 ? last : `${text.join(', ')} and ${last}`
}
