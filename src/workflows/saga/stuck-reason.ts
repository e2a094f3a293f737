const JOINT = '; but '
const OBSTACLE = /; but (?:step .+? can't be compensated: |its code no longer reaches )[\s\S]*$/

/** The problem of a stuck saga: why it compensates, and why that can't go on. */
export function withObstacle(reason: string, obstacle: string): string {
  return `${reason}${JOINT}${obstacle}`
}

/** Why a saga compensates, without the temporary failures that delayed it. */
export function reasonOf(problem: string | undefined): string | undefined {
  return problem?.replace(OBSTACLE, '')
}
