/**
 * The suffix of the evidence of a branch that wrote a witness row. The coordinators later verify that the row exists.
 */
const MARK = '+row'
/** If a database has several witness tables, the table's name follows the mark. */
const MARKED = /^(.*)\+row(?::(.+))?$/

/** @param table omit it if the database has only one witness table */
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

/**
 * Every replica calls this for every branch, and few have a mark: the pattern alone would backtrack through each
 * string.
 */
function partsOf(evidence: string | undefined): RegExpExecArray | null {
  return evidence?.includes(MARK) ? MARKED.exec(evidence) : null
}
