export const TURNS: readonly string[]
export function otherTurns(turn?: string): string[]
