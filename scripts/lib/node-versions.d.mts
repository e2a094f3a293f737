export const NODE_MAJORS: readonly number[]
export function nodeOfMajor(major: number): string | undefined
