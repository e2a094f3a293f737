import { classify, POSTGRES_SYNTAX, type StatementRules, type Syntax } from '../sql/index.ts'

/** `pg` reports only the first word of a command tag. */
const MAY_END: ReadonlySet<string> = new Set(['COMMIT', 'ROLLBACK', 'PREPARE', 'PREPARE TRANSACTION'])

export function postgresRules(syntax: Syntax): StatementRules {
  return {
    syntax,
    showsEnd(commands, text = '') {
      const ends = commands.filter((tag) => MAY_END.has(tag))
      if (ends.length === 0) return false
      // ROLLBACK TO SAVEPOINT and PREPARE … AS have such tags too.
      const harmless = classify(text, syntax).statements.filter(({ verb }) => verb === 'rollback' || verb === 'prepare')
      return ends.includes('COMMIT') || ends.length > harmless.length
    },
  }
}

export const POSTGRES_STATEMENTS: StatementRules = postgresRules(POSTGRES_SYNTAX)
