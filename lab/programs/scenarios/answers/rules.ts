import { isPg, type Rule } from '../rule.ts'

export const ANSWER_SCENARIOS = {
  /** A commit does not go smoothly. */
  unclear: { isRequest: true, isPossible: isPg, forms: ['cut', 'native', 'listener', 'traced'] },
  unreachable: {
    isRequest: true,
    isPossible: ({ server, orm }) => (server === 'mariadb' || server === 'mysql') && orm === 'no-orm',
    forms: ['commit'],
  },
  /** The server ends every session of a pool during a query. */
  fatal: {
    isRequest: true,
    isPossible: ({ driver, orm }) => driver === 'postgres-js' && orm === 'no-orm',
    forms: ['terminated', 'other'],
  },
  /** A branch's session has few privileges, or temporary tables. */
  session: { isRequest: true, isPossible: isPg, forms: ['revoked', 'revoked-later', 'temporary'] },
  /** Concordat loses a privilege that it needs to notice writes to foreign tables. The error must name the cause. */
  'reader-check': { isRequest: true, isPossible: isPg, forms: ['revoked'] },
  /** A branch locks a row, and its write changes nothing. */
  guard: {
    isRequest: true,
    isPossible: ({ server, orm }) => server === 'mysql' && orm === 'no-orm',
    forms: ['update', 'ignore', 'upsert'],
  },
} as const satisfies Record<string, Rule>
