import { type Syntax, splitStatements } from '../sql/index.ts'

/** The functions that run SQL. Even a query may write, and it is often built at run time. A table may have such a name too. */
const CALL = /\b(dblink(?:_exec|_open|_send_query)?)(?<!\b(?:into|copy)\s+[\w".]+)"?\s*\(/i

/** These statements run no query, unless they fill a new table or materialized view. */
const DEFINITION =
  /^(?:alter|comment|drop|grant|revoke|create(?!\s+(?:\w+\s+){0,2}(?:table|materialized)\b[\s\S]*\bas\b))\b/i

const HAS_BLOCK = /(?:^|;)do\b/i

/** The first function of dblink that the SQL may call. */
export function dblinkCallIn(text: string, syntax: Syntax): string | undefined {
  if (!/dblink/i.test(text)) return undefined
  const code = codeOf(text, syntax)
  // A DO block may execute strings of its own.
  return CALL.exec(HAS_BLOCK.test(code) ? `${code};${text}` : code)?.[1]
}

/** The statements that may run a query, without comments and strings. */
export function codeOf(text: string, syntax: Syntax): string {
  // With a semicolon, the strings are always emptied.
  const code = splitStatements(`;${text}`, syntax)
    .filter((statement) => !DEFINITION.test(statement))
    .join(';')
  // The string of a DO block is code.
  return HAS_BLOCK.test(code) ? [code, ...splitStatements(`;${text.replace(/\$\w*\$/g, ' ')}`, syntax)].join(';') : code
}
