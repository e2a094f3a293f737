// The parts of the test suite. See docs/internals/testing.md.
import { NEEDS } from './needs.ts'

/** `quick` and `slow` divide the tests between them. `fallback` and `oldest` repeat the drivers' contracts under other conditions. */
export const CI_PARTS = ['quick', 'slow', 'fallback', 'oldest'] as const

export type Part = (typeof CI_PARTS)[number] | 'long'

/** A test with one of these tags is not quick, so `npm test` needs nothing but npm packages. */
export const SLOW_TAGS: readonly string[] = ['slow', ...Object.keys(NEEDS)]

/** Whether a test with these tags belongs to a part. */
export function belongsTo(part: Part, tags: readonly string[]): boolean {
  if (part === 'long') return tags.includes('long') || tags.includes('search')
  if (tags.includes('long')) return false
  const isSlow = tags.some((tag) => SLOW_TAGS.includes(tag))
  return part === 'quick' ? !isSlow : part !== 'slow' || isSlow
}

/** The same as Vitest's arguments. vitest.config.ts leaves the tag `long` to the long run. */
export function tagsFilter(part: Part): string[] {
  const slow = SLOW_TAGS.join(' || ')
  if (part === 'quick') return [`--tags-filter=!(${slow})`]
  if (part === 'slow') return [`--tags-filter=${slow}`]
  return part === 'long' ? ['--tags-filter=long || search'] : []
}
