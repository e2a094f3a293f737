/** Ends the evidence of a branch that left a row of which the coordinators check later that it is still there. */
const MARK = '+row'
/** Behind the mark stands the row's table, where a database has several. */
const MARKED = /^(.*)\+row(?::(.+))?$/

/** @param table left out: the database's only one */
export function withWitnessMark(evidence: string, table?: string): string {
  return table === undefined ? `${evidence}${MARK}` : `${evidence}${MARK}:${table}`
}

/** The evidence without its mark; undefined when it has none. */
export function withoutWitnessMark(evidence: string | undefined): string | undefined {
  return partsOf(evidence)?.[1]
}

/** The table that the mark names, or '' for the database's only one; undefined when there is no mark. */
export function witnessTableOf(evidence: string | undefined): string | undefined {
  const match = partsOf(evidence)
  return match === null ? undefined : (match[2] ?? '')
}

/** Every replica asks this of every branch, and few have a mark: the pattern alone would backtrack through each text. */
function partsOf(evidence: string | undefined): RegExpExecArray | null {
  return evidence?.includes(MARK) ? MARKED.exec(evidence) : null
}
