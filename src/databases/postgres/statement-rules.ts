import { POSTGRES_SYNTAX, type StatementRules, type Syntax, splitStatements } from '../sql/index.ts'
import { dblinkCallIn } from './dblink-calls.ts'
import { type EagerTables, eagerTableIn } from './eager-tables.ts'

const REFUSED =
  /^(commit|end|abort|rollback(?!\s+(?:(?:work|transaction)\s+)?to\b)|begin|start\s+transaction|prepare\s+transaction)\b/i

/** `pg` reports only the first word of a command tag. */
const MAY_END: ReadonlySet<string> = new Set(['COMMIT', 'ROLLBACK', 'PREPARE', 'PREPARE TRANSACTION'])

/** ROLLBACK TO SAVEPOINT and PREPARE … AS have such tags too. */
const HARMLESS = /^(?:rollback|prepare)\b/i

/** Explicit locks block other sessions. A plain COMMIT would send notifications although the transaction may abort. */
const BINDING = new RegExp(
  [
    // In a single query these words are names or values. Elsewhere they may be commands, also in the string of a DO block.
    String.raw`^(?!\s*(?:select|with)\b[^;]*(?:;\s*)?$)[\s\S]*\b(?:lock|notify)\b`,
    // The name of a function, before its arguments or a comment.
    String.raw`(?:advisory|notify)\w{0,63}"?\s*(?:\(|--|/\*)`,
    String.raw`\bfor\s+(?:no\s+key\s+|key\s+)?(?:update|share)\b`,
  ].join('|'),
  'i',
)

export function postgresRules(syntax: Syntax, eager: EagerTables = new Map()): StatementRules {
  return {
    syntax,
    refused: REFUSED,
    changesSyntax: /standard_conforming_strings/i,
    mayHideEnd,
    binding: BINDING,
    remoteCallIn(text) {
      const [call, table] = [dblinkCallIn(text, syntax), eagerTableIn(text, syntax, eager)]
      return call === undefined ? table && `may use the foreign table ${table}` : `calls ${call}()`
    },
    showsEnd(commands, text = '') {
      if (!commands.some(mayEnd)) return false
      const harmless = splitStatements(text, syntax).filter((statement) => HARMLESS.test(statement))
      return commands.includes('COMMIT') || commands.filter(mayEnd).length > harmless.length
    },
  }
}

export const POSTGRES_STATEMENTS: StatementRules = postgresRules(POSTGRES_SYNTAX)

/** A transaction may have changed the meaning of backslashes, with `standard_conforming_strings`. */
export function mayHideEnd(text: string): boolean {
  return [true, false]
    .flatMap((hasBackslashEscapes) => splitStatements(text, { kind: 'postgres', hasBackslashEscapes }))
    .some((statement) => REFUSED.test(statement))
}

function mayEnd(tag: string): boolean {
  return MAY_END.has(tag)
}
