const SEPARATOR = '; but '
const OBSTACLE = /; but (?:step .+? can't be compensated: |its code no longer reaches )[\s\S]*$/

/** The `problem` of a stuck saga: why it is compensating, and why compensation can't proceed. */
export function withObstacle(reason: string, obstacle: string): string {
  return `${reason}${SEPARATOR}${obstacle}`
}

/** The inverse of `withObstacle`: only the reason why the saga is compensating. */
export function withoutObstacle(problem: string | undefined): string | undefined {
  return problem?.replace(OBSTACLE, '')
}
