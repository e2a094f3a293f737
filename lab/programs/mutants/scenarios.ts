// Faults that only a scenario reaches.
import { edit } from '../../sim/mutants/mutant.ts'
import {
  MARIADB,
  MONGODB,
  PG,
  type ProgramMutant,
  QUEUE,
  RAW_POOL,
  READER_COMMITS_AT_VOTE,
  SQL,
  scenario,
  TYPEORM,
} from './mutant.ts'

const TRANSACTIONAL = 'src/integrations/typeorm/transactional.ts'
const WATCH = `${SQL}/ambient/connection-watch.ts`
const MESSAGES = 'src/workflows/messages'
const BLUEBIRD = `${SQL}/ambient/bluebird-internals.ts`
const MODULES = `${SQL}/ambient/module-watch.ts`
const JOINED = 'src/client/calls/joined-transaction.ts'
const PG_FLEET = 'pg/no-orm/fleet/on'
const INDIRECT = 'src/databases/mysql/statements/indirect-writes.ts'
const PG_TYPEORM = 'pg/typeorm/deciding/on'

export const SCENARIO_MUTANTS: readonly ProgramMutant[] = [
  {
    name: 'a commit after the failure of a method of typeorm-transactional was caught',
    ...scenario(PG_TYPEORM, 'transactional', 'caught', 4),
    check: 'surviving-write',
    edits: [edit(TRANSACTIONAL, 'tx.abortWith?.(toError(thrown))', '')],
  },
  {
    name: 'an abort after a method of typeorm-transactional has failed in a nested method',
    ...scenario(PG_TYPEORM, 'transactional', 'caught-in-nested', 4),
    check: 'needless-abort',
    edits: [edit(TRANSACTIONAL, 'if (tx.scope !== undefined) return', 'if (false) return')],
  },
  {
    name: 'a REQUIRES_NEW method of typeorm-transactional that is only a savepoint',
    ...scenario(PG_TYPEORM, 'transactional', 'REQUIRES_NEW', 12),
    check: 'lost-write',
    edits: [edit(TRANSACTIONAL, 'isJoined = true\n', 'isJoined = true\n  return\n')],
  },
  {
    name: 'a method of typeorm-transactional that cannot lock',
    ...scenario(PG_TYPEORM, 'transactional', 'lock', 4),
    check: 'needless-abort',
    edits: [
      edit(TRANSACTIONAL, '?.runner.manager', '?.runner.connection.createEntityManager()'),
      edit(TYPEORM, '  permitLocks(source)\n', ''),
    ],
  },
  {
    name: 'a subscriber that misses the commit of a method of typeorm-transactional',
    ...scenario(PG_TYPEORM, 'transactional', 'subscriber', 4),
    check: 'lost-write',
    edits: [edit('src/integrations/typeorm/internals.ts', "await end('Commit')", '')],
  },
  {
    name: 'a method of typeorm-transactional whose isolation level is ignored',
    ...scenario(PG_TYPEORM, 'transactional', 'serializable', 4),
    check: 'ignored-failure',
    edits: [edit(TRANSACTIONAL, 'levels.indexOf(asked) <= levels.indexOf(level)', 'true')],
  },
  {
    name: 'a message of another log that is published without waitFor under strict',
    ...scenario('pg/no-orm/embedded/on', 'shared-outbox', 'waitFor'),
    check: 'lost-write',
    edits: [edit(`${MESSAGES}/publishing/other-branches.ts`, 'if (concordat.isStrict)', 'if (false)')],
  },
  {
    name: 'a missing waitFor that a deciding database does not notice',
    ...scenario(PG, 'shared-outbox', 'waitFor'),
    check: 'lost-write',
    edits: [
      edit('src/client/concordat.ts', '(await this.#deciding?.deciders.isForeign(txid)) !== false', '!this.#deciding'),
    ],
  },
  {
    name: "a waitFor that is ignored once the log has forgotten the transaction's time",
    ...scenario('pg/no-orm/fleet/on', 'shared-outbox', 'forgotten'),
    check: 'lost-write',
    edits: [edit('src/client/commit/uncommitted.ts', 'return preparedIn(listed, txid)', 'return []')],
  },
  {
    name: 'an outbox without a name under strict',
    ...scenario(PG, 'shared-outbox', 'name'),
    check: 'lost-write',
    edits: [edit(`${MESSAGES}/outbox-options.ts`, 'isStrict && name === undefined', 'false')],
  },
  {
    name: 'a minified error class of a saga under strict',
    ...scenario(PG, 'minified', 'thrown'),
    check: 'lost-write',
    edits: [edit('src/workflows/saga/replay/class-names.ts', 'if (this.#isStrict)', 'if (false)')],
  },
  {
    name: "a setting of the pool's listener that the rollback of abandoned work undoes",
    ...scenario(PG, 'custom-pool', 'acquire', 4),
    check: 'lost-write',
    edits: [edit('src/databases/postgres/pg/driver.ts', 'isAbandoned && replaced < REPLACED_MAX', 'false')],
  },
  {
    name: "a refusal of a pool's listener whose event a transaction causes",
    ...scenario(PG, 'custom-pool', 'release'),
    check: 'needless-abort',
    edits: [edit(RAW_POOL, "'emit' in pool", 'false')],
  },
  {
    name: "a subclass's asynchronous query() that waits for itself",
    ...scenario(PG, 'custom-pool', 'subclass'),
    check: 'hang',
    edits: [
      edit(WATCH, 'isSubclass = driver', 'isSubclass = false && driver'),
      edit(WATCH, 'if (!isOverridden)', 'if (true)'),
    ],
  },
  {
    name: 'an abort after a rollback that undoes only a read with coalesce()',
    ...scenario(PG, 'lenient', 'guest', 4),
    isStrict: false,
    check: 'needless-abort',
    edits: [edit(`${SQL}/text/sql-text.ts`, '|coalesce|', '|')],
  },
  {
    name: "an abort after a rollback to a savepoint that follows the enlisted client's write",
    ...scenario(PG, 'lenient', 'guest', 4),
    isStrict: false,
    check: 'needless-abort',
    edits: [edit(QUEUE, ' && !nested.afterGuest.has(name)', '')],
  },
  {
    name: 'a refusal of a transaction that has begun in outside()',
    ...scenario(PG, 'lenient', 'audit', 4),
    isStrict: false,
    check: 'needless-abort',
    edits: [edit(RAW_POOL, 'surroundingTxid() ?? tracker.usedIn', 'tracker.usedIn')],
  },
  {
    name: 'a cursor of MongoDB that cannot be closed after its transaction',
    ...scenario(MONGODB, 'outliving', 'cursor'),
    check: 'needless-abort',
    edits: [edit('src/databases/mongodb/guarded-session.ts', 'target.hasEnded === true', 'false')],
  },
  {
    name: 'a retry that skips the save of an untracked document of Mongoose',
    ...scenario('mongodb/no-orm/off', 'outliving', 'document'),
    check: 'lost-write',
    edits: [edit('src/databases/mongodb/mongoose-internals.ts', 'stale.has(document)', 'false')],
  },
  {
    name: 'an escape after a lost connection because a literal names a table',
    ...scenario(MARIADB, 'lost-session', 'table-in-literal'),
    check: 'needless-abort',
    edits: [edit(INDIRECT, '[codeOf(history), ...called]', "[{ ...history, text: history.statements.join(';') }]")],
  },
  {
    name: 'an escape after a lost connection because of the word "execute" in a literal',
    ...scenario(MARIADB, 'lost-session', 'execute-in-literal'),
    check: 'needless-abort',
    edits: [edit(INDIRECT, '[codeOf(history), ...bodies]', "[{ text: history.statements.join(';') }, ...bodies]")],
  },
  {
    name: 'an escape after a lost connection because of a MyISAM namesake in another database',
    ...scenario(MARIADB, 'lost-session', 'namesake'),
    check: 'needless-abort',
    edits: [edit(INDIRECT, ' && (isIn(database) || hasDatabase.test(text))', '')],
  },
  {
    name: 'an escape after USE and a lost connection because of a MyISAM namesake',
    ...scenario(MARIADB, 'lost-session', 'use'),
    check: 'needless-abort',
    edits: [edit(INDIRECT, '{ ...history, ...scope,', '{ ...scope, ...history,')],
  },
  {
    name: 'an escape after EXECUTE and a lost connection without strict',
    ...scenario(MARIADB, 'lost-unreadable', 'execute'),
    isStrict: false,
    check: 'needless-abort',
    edits: [edit(INDIRECT, 'isStrict ? mayWritePermanent', 'true ? mayWritePermanent')],
  },
  {
    name: 'an escape after too much SQL to keep and a lost connection without strict',
    ...scenario(MARIADB, 'lost-unreadable', 'long'),
    isStrict: false,
    check: 'needless-abort',
    edits: [edit(INDIRECT, 'return isStrict', 'return true')],
  },
  {
    name: "a lost connection that hides the write of a view's function",
    ...scenario(MARIADB, 'lost-reader', 'view'),
    check: 'wrong-answer',
    edits: [edit(INDIRECT, 'const reads = isStrict', 'const reads = false')],
  },
  {
    name: "a function's notification from a transaction that aborts",
    ...scenario(PG_FLEET, 'notification', 'direct'),
    check: 'wrong-answer',
    edits: [READER_COMMITS_AT_VOTE],
  },
  {
    name: "a function's notification from a joined call whose transaction aborts",
    ...scenario(PG_FLEET, 'notification', 'joined'),
    check: 'wrong-answer',
    edits: [edit(JOINED, ' && branch.seemsReader', ' && false')],
  },
  {
    name: "a callback of Bluebird that runs in another caller's transaction",
    ...scenario(PG, 'bluebird', 'resolved'),
    check: 'lost-write',
    edits: [edit(`${SQL}/ambient/context.ts`, '  bindBluebird(detached)', '')],
  },
  {
    name: "a callback of Bluebird's asCallback() that runs in the last subscriber's transaction",
    ...scenario(PG, 'bluebird', 'callback'),
    check: 'surviving-write',
    edits: [edit(BLUEBIRD, 'Object(promise) === promise', "typeof promise === 'object' && promise !== null")],
  },
  {
    name: "an unhandled rejection of Bluebird that fails another caller's transaction",
    ...scenario(PG, 'bluebird', 'rejected'),
    check: 'wrong-answer',
    edits: [edit(BLUEBIRD, '  bindRejections(prototype)\n', '')],
  },
  {
    name: "a second disposer of Bluebird's using() that runs outside its transaction",
    ...scenario(PG, 'bluebird', 'disposer'),
    check: 'surviving-write',
    edits: [edit(BLUEBIRD, '(given ?? {})', 'given')],
  },
  {
    // The first edit emulates Node.js 20.
    name: 'a Bluebird that is loaded after the first transaction and stays unnoticed',
    ...scenario(PG, 'bluebird', 'late'),
    check: 'surviving-write',
    edits: [
      edit(MODULES, 'tracing:module.require:end', 'silent'),
      edit(MODULES, 'if (!reportsLoads) wrapLoader(examine)', ''),
    ],
  },
  {
    name: 'a Bluebird under another package name whose callback runs outside its transaction',
    ...scenario(PG, 'bluebird', 'alias'),
    check: 'surviving-write',
    edits: [
      edit(MODULES, '    examine((event as', "    if ((event as { id: string }).id === 'bluebird') examine((event as"),
      edit(MODULES, 'examine(loaded?.exports)', "if (loaded?.id.includes('/bluebird/')) examine(loaded.exports)"),
    ],
  },
  {
    name: 'an unrelated module that is taken for Bluebird',
    ...scenario(PG, 'bluebird', 'library-namesake'),
    check: 'wrong-answer',
    edits: [edit(BLUEBIRD, " && hasMethods(prototype, ['then'])", '')],
  },
  {
    name: "an unrelated class that is taken for Bluebird's queue",
    ...scenario(PG, 'bluebird', 'queue-namesake'),
    check: 'wrong-answer',
    edits: [edit(BLUEBIRD, ' && hasMethods(prototype, QUEUE_METHODS)', '')],
  },
  {
    name: "an unrelated module that is taken for Bluebird's utilities",
    ...scenario(PG, 'bluebird', 'util-namesake'),
    check: 'wrong-answer',
    edits: [edit(BLUEBIRD, "hasMethods(exported, ['contextBind'])", "has('contextBind')")],
  },
  {
    name: 'a private copy of Bluebird 3.5 that causes no warning',
    ...scenario(PG, 'bluebird', 'old-copy'),
    check: 'missing-warning',
    edits: [edit(BLUEBIRD, "!('_getContext' in library)", 'false')],
  },
  {
    name: 'a first callback of a private copy of Bluebird that runs outside its transaction',
    ...scenario(PG, 'bluebird', 'copy'),
    check: 'surviving-write',
    edits: [edit(BLUEBIRD, "has('errorObj')", 'false')],
  },
  {
    name: 'a first lazy query of a private copy of Bluebird that is sent outside its transaction',
    ...scenario(PG, 'bluebird', 'copy-lazy'),
    check: 'surviving-write',
    edits: [edit(BLUEBIRD, '{ then: context.bind(then.bind(value)) }', 'value')],
  },
  {
    name: 'a coroutine of a private copy of Bluebird that continues outside its transaction',
    ...scenario(PG, 'bluebird', 'copy-coroutine'),
    check: 'surviving-write',
    edits: [edit(BLUEBIRD, 'library._async === this', 'false')],
  },
  {
    name: "a first coroutine of a private copy of Bluebird that continues in another caller's transaction",
    ...scenario(PG, 'bluebird', 'copy-first-coroutine'),
    check: 'lost-write',
    edits: [
      edit(BLUEBIRD, 'context.runInAsyncScope(task as Method, receiver, argument)', 'task.call(receiver, argument)'),
    ],
  },
  {
    name: "a callback of Bluebird's synchronous scheduler that runs outside its transaction",
    ...scenario(PG, 'bluebird', 'synchronous'),
    check: 'surviving-write',
    edits: [edit(BLUEBIRD, '?? subscribing', '')],
  },
  {
    name: 'a map() of Bluebird that fails because its result is a proxy without unknown properties',
    ...scenario(PG, 'bluebird', 'proxy'),
    check: 'wrong-answer',
    edits: [edit(BLUEBIRD, 'const { then } =', 'const { then, _then } =')],
  },
  {
    name: 'a joined reader that keeps its connection after its service has closed',
    ...scenario(PG_FLEET, 'notification', 'close'),
    check: 'wrong-answer',
    edits: [edit('src/client/calls/joined-hooks.ts', "    this.#run('unknown')\n", '')],
  },
  {
    name: 'a joined reader that keeps its connection after its deadline',
    ...scenario(PG_FLEET, 'notification', 'deadline'),
    check: 'wrong-answer',
    edits: [edit(JOINED, "is over')\n    this.#endHolding(undefined)", "is over')")],
  },
  {
    name: "an abort that hides why a reader's check has failed",
    ...scenario(PG, 'reader-check', 'revoked'),
    check: 'wrong-answer',
    edits: [edit(`${SQL}/branch-lifecycle.ts`, 'this.#parts.queue.work.poison(error)', '')],
  },
  {
    name: "an escape after a lost connection because a view's function reads a MyISAM table",
    ...scenario(MARIADB, 'lost-session', 'view'),
    check: 'needless-abort',
    edits: [edit(INDIRECT, ' && WRITES.test(String(body))', '')],
  },
  {
    name: 'a second copy of the package that finds no tracker for a connection',
    ...scenario(MARIADB, 'second-copy', 'outbox'),
    check: 'crash',
    edits: [edit(`${SQL}/ambient/transaction-tracker.ts`, 'trackers = shared[KEY]', 'trackers = new WeakMap()')],
  },
  {
    name: 'a primary that counts as a replica because read_only is a word',
    ...scenario(MARIADB, 'worded-setting', 'read-only'),
    check: 'needless-abort',
    edits: [edit('src/databases/mysql/ordering/restart-fence.ts', '!isOff(is_replica)', 'Number(is_replica) !== 0')],
  },
]
