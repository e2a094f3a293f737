export interface Report {
  readonly result: 'holds' | 'violated' | 'inconclusive'
  readonly states: number
  /** The assertion that failed. */
  readonly property?: string
  /** Why the search is inconclusive. */
  readonly reason?: string
}

export function modelOptions(
  model: 'fleet' | 'deciding' | 'shards' | 'keys' | 'serializable',
): Record<'variant' | 'scenario' | 'checked', Map<string, number>>
export function readReport(output: string, exitCode: number | string): Report
export function isExpected(check: { expected: string; properties: readonly string[] }, report: Report): boolean
