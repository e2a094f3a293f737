/** One statement on the overview. */
export interface Finding {
  /** `bad`: harm is being done, or a guarantee is at risk. `warn`: the next fault would do harm. */
  readonly level: 'bad' | 'warn' | 'ok'
  readonly text: string
  /** The condition has held at least since this time. */
  readonly sinceMs?: number | undefined
  /** The cause, or what to do. */
  readonly advice?: string | undefined
  /** The page that shows more. */
  readonly link?: Link
  /** The path is relative to the manual. */
  readonly manual?: Link
  /** The database whose error this finding quotes, so that no other finding repeats it. */
  readonly quotes?: string | undefined
}

export interface Link {
  readonly text: string
  /** Relative to the console's home page. */
  readonly path: string
}

export const SHOW_BRANCHES: Link = { text: 'Show the branches', path: 'in-doubt' }
export const THE_GUARD: Link = { text: 'The guard', path: 'operating/incidents.md#the-guard' }
export const HEURISTIC_OUTCOMES: Link = {
  text: 'Heuristic outcomes',
  path: 'operating/incidents.md#heuristic-outcomes',
}

const LEVELS: readonly Finding['level'][] = ['bad', 'warn', 'ok']

/** Most severe first, and with each database's error only once. */
export function ranked(findings: readonly Finding[]): readonly Finding[] {
  return findings
    .filter(({ quotes }, at) => quotes === undefined || findings.findIndex((each) => each.quotes === quotes) === at)
    .sort((a, b) => LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level))
}

/** Times on a page are whole seconds, so that a page that has not changed is not sent again. */
export function wholeSeconds(ms: number): number {
  return Math.floor(ms / 1_000) * 1_000
}
