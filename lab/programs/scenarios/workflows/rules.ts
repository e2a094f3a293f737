import type { Stack } from '../../matrix.ts'
import { isPg, type Rule } from '../rule.ts'

const isSql = ({ server }: Stack): boolean => server !== 'mongodb'
const isPlainSql = (stack: Stack): boolean => isSql(stack) && stack.orm === 'no-orm'

export const WORKFLOW_SCENARIOS = {
  /** A call with a slash in a name gets its own key. */
  'call-keys': { isRequest: true, isPossible: isSql, forms: ['slash'] },
  /** The home of idempotency keys leaves `decideIn`. */
  'key-table': { isRequest: true, isPossible: isPg, forms: ['moved'] },
  /** An adapter publishes a message with headers. */
  broker: { isRequest: true, isPossible: isSql, forms: ['nats', 'nats-without-headers', 'bullmq'] },
  /** A method that cannot join a transaction is called in one. */
  maintenance: {
    isRequest: false,
    isPossible: isSql,
    forms: ['delete', 'setAside', 'putBack', 'deleteBefore', 'cancel', 'retry', 'skip', 'deleteEnded'],
  },
  /** A call of an outbox or an inbox overlaps a savepoint. */
  'overlapping-call': { isRequest: false, isPossible: isSql, forms: ['batch', 'beside-once', 'outlasting-once'] },
  /** Such a call waits for a nested transaction until it fails, after about ten seconds. */
  'blocked-call': { isRequest: false, isPossible: isSql, forms: ['batch'] },
  /** An outbox gets the handle of a transaction in another pool. */
  'foreign-handle': { isRequest: true, isPossible: isPg, forms: ['beside-once'] },
  /** A step's insert omits a NOT NULL column. */
  'omitted-column': { isRequest: true, isPossible: isSql, forms: ['table', 'view'] },
  'repeated-event': { isRequest: false, isPossible: isSql, forms: ['reordered'] },
  /** `decideIn` is a list, whose `keepMs` is not above a default timeout of sagas. */
  'short-keep': { isRequest: true, isPossible: isPlainSql, forms: ['compensation', 'attempts'] },
  'oracle-mode': {
    isRequest: true,
    isPossible: (stack) => stack.server === 'mariadb' && isPlainSql(stack),
    forms: ['outbox'],
  },
  /** The runner polls before it has the response to the insert of a saga. */
  'slow-insert': { isRequest: true, isPossible: isPg, forms: ['once', 'twice'] },
  /** It takes three checks, which are two seconds apart. */
  'missing-publisher': { isRequest: true, isPossible: isPg, forms: ['during-check'] },
  /** Code that has outlived its transaction registers a hook. */
  'late-hook': { isRequest: false, isPossible: isSql, forms: ['next-transaction', 'afterRollback'] },
  /** A step with a hook escapes. */
  'dropped-hook': { isRequest: true, isPossible: isPg, forms: ['step'] },
} as const satisfies Record<string, Rule>
