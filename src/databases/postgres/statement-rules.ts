import { POSTGRES_SYNTAX, type StatementRules, type Syntax, splitStatements } from '../sql/index.ts'

/** `pg` reports only the first word of a command tag. */
const MAY_END: ReadonlySet<string> = new Set(['COMMIT', 'ROLLBACK', 'PREPARE', 'PREPARE TRANSACTION'])

/** ROLLBACK TO SAVEPOINT and PREPARE … AS have such tags too. */
const HARMLESS = /^(?:rollback|prepare)\b/i

export function postgresRules(syntax: Syntax): StatementRules {
  return {
    syntax,
    refused:
      /^(commit|end|abort|rollback(?!\s+(?:(?:work|transaction)\s+)?to\b)|begin|start\s+transaction|prepare\s+transaction)\b/i,
    // Explicit locks block other sessions. A plain COMMIT would send notifications although the transaction may abort.
    binding: /\block\b|advisory|notify|\bfor\s+(?:no\s+key\s+|key\s+)?(?:update|share)\b/i,
    showsEnd(commands, text = '') {
      if (!commands.some(mayEnd)) return false
      const harmless = splitStatements(text, syntax).filter((statement) => HARMLESS.test(statement))
      return commands.includes('COMMIT') || commands.filter(mayEnd).length > harmless.length
    },
  }
}

export const POSTGRES_STATEMENTS: StatementRules = postgresRules(POSTGRES_SYNTAX)

function mayEnd(tag: string): boolean {
  return MAY_END.has(tag)
}
