import { type Edit, edit } from '../../sim/mutants/mutant.ts'
import type { AnyHazard } from '../families.ts'
import type { Check } from '../oracle.ts'

/** The product without one of its protections, and the programs that must notice. */
export interface Mutant {
  /** What the changed product does wrong. */
  readonly name: string
  /** The first cell that matches. It has no ORM, a deciding database and driver internals, unless this says otherwise. */
  readonly cell: string
  readonly hazard: AnyHazard
  /** The size of a round, if programs take seconds, spoil each other, or rarely reach the edit. */
  readonly programs?: number
  /** The check that must fail. */
  readonly check: Check
  readonly edit: Edit
}

const SQL = 'src/databases/sql'
const QUEUE = `${SQL}/branch/statement-queue.ts`
const OWNERS = `${SQL}/branch/savepoint-owners.ts`
const BORROWED = `${SQL}/branch/borrowed-connection.ts`
const WORK_STATE = `${SQL}/branch/work-state.ts`
const LIFECYCLE = `${SQL}/branch/branch-lifecycle.ts`
const PG_DRIVER = 'src/databases/postgres/pg/driver.ts'
const HOOKS = 'src/client/hooks.ts'

export const MUTANTS: readonly Mutant[] = [
  // A handle belongs to one attempt, and only a branch writes to a participant.
  {
    name: 'handle-of-another-attempt',
    cell: 'pg',
    hazard: 'inner',
    check: 'lost-write',
    edit: edit(`${SQL}/branch/statement-gate.ts`, 'owner.includes(caller.txid)', 'true'),
  },
  {
    name: 'write-on-another-connection',
    cell: 'pg',
    hazard: 'original',
    check: 'surviving-write',
    edit: edit(`${SQL}/pools/other-connections.ts`, 'tx === undefined || writesNothing(text, syntax)', 'true'),
  },
  {
    name: 'direct-call-of-a-connection',
    cell: 'pg',
    hazard: 'helper',
    check: 'surviving-write',
    edit: edit(`${SQL}/pools/connection-watch.ts`, '!watch.isPassing', 'false'),
  },
  {
    name: 'late-work-admitted',
    cell: 'pg',
    hazard: 'straggler',
    check: 'surviving-write',
    edit: edit(`${SQL}/context/late-work.ts`, '!tx.hasFailed && tx.hooks === undefined', 'true'),
  },
  {
    name: 'refusal-aborts-nothing',
    cell: 'pg',
    hazard: 'original',
    check: 'ignored-failure',
    edit: edit(`${SQL}/context/refuse.ts`, 'tx?.transaction !== undefined', 'false'),
  },
  {
    name: 'lazy-query-not-sent-again',
    cell: 'postgres-js',
    hazard: 'premade',
    check: 'lost-write',
    edit: edit(`${SQL}/context/late-work.ts`, 'sentIn?.hasFailed !== true', 'true'),
  },
  {
    name: 'write-without-its-session',
    cell: 'mongodb',
    hazard: 'original',
    check: 'surviving-write',
    edit: edit('src/databases/mongodb/command-monitor.ts', 'if (isWrite(event))', 'if (false)'),
  },
  {
    name: 'forwarded-ticket-admitted',
    cell: 'postgres/joined',
    hazard: 'forwarded',
    check: 'ignored-failure',
    edit: edit('src/client/calls/joined-transaction.ts', 'this.#tx.calls?.owns(ticket) === true', 'true'),
  },

  // Every savepoint has one owner.
  {
    name: 'others-do-not-wait',
    cell: 'pg',
    hazard: 'beside',
    check: 'needless-abort',
    edit: edit(QUEUE, 'this.#waiting?.first(this.#owner)', 'this.#waiting?.first(undefined)'),
  },
  {
    name: 'wait-never-ends',
    cell: 'pg',
    hazard: 'self-wait',
    programs: 2,
    check: 'hang',
    edit: edit(QUEUE, 'this.#answered > answered', 'true'),
  },
  {
    name: 'rollback-undoes-other-work',
    cell: 'pg',
    hazard: 'savepoint',
    check: 'lost-write',
    edit: edit(OWNERS, 'target !== undefined && !isExclusive', 'false'),
  },
  {
    name: 'rollback-beside-parallel-work',
    cell: 'pg',
    hazard: 'overlap',
    check: 'lost-write',
    edit: edit(OWNERS, 'isParallel ? OVERLAPPED : undefined', 'undefined'),
  },
  {
    name: 'frame-outlived',
    cell: 'pg/typeorm',
    hazard: 'overlap',
    check: 'surviving-write',
    edit: edit(QUEUE, 'this.#isOutlived(statement, facts)', 'false'),
  },
  {
    name: 'write-during-rollback',
    cell: 'pg',
    hazard: 'overlap',
    check: 'surviving-write',
    edit: edit(BORROWED, 'this.#rollbacks > 0', 'false'),
  },
  {
    name: 'release-after-begin',
    cell: 'pg',
    hazard: 'unended',
    check: 'lost-write',
    edit: edit(BORROWED, 'if (!closes)', 'if (false)'),
  },
  {
    name: 'nested-method-not-undone',
    cell: 'pg',
    hazard: 'method',
    check: 'surviving-write',
    edit: edit('src/client/nested-scopes.ts', 'ROLLBACK TO SAVEPOINT', 'SAVEPOINT'),
  },
  {
    name: 'hook-outlives-savepoint',
    cell: 'pg',
    hazard: 'shadowed',
    check: 'surviving-write',
    edit: edit(HOOKS, "isUndone(savepoints) ? 'rolledBack' : ending", 'ending'),
  },

  // Only work without an error commits.
  {
    name: 'caught-error-forgotten',
    cell: 'mariadb',
    hazard: 'failure',
    check: 'ignored-failure',
    edit: edit(QUEUE, 'this.work.poison(error)\n    attachCallSite', 'attachCallSite'),
  },
  {
    name: 'rollback-clears-refusal',
    cell: 'pg',
    hazard: 'hidden',
    programs: 100,
    check: 'ignored-failure',
    edit: edit(WORK_STATE, 'fatal === undefined ? SOUND', 'true ? SOUND'),
  },
  {
    name: 'rollback-clears-no-error',
    cell: 'pg',
    hazard: 'deep',
    check: 'needless-abort',
    edit: edit(WORK_STATE, 'lateSavepoints.includes(event.name)', 'true'),
  },
  {
    name: 'failed-method-commits',
    cell: 'pg',
    hazard: 'propagation',
    check: 'surviving-write',
    edit: edit('src/client/propagation.ts', 'markRollbackOnly(tx, what, error)', 'undefined'),
  },
  {
    name: 'unsent-query-commits',
    cell: 'postgres-js',
    hazard: 'unsent',
    check: 'ignored-failure',
    edit: edit('src/client/ambient.ts', '!isPart()', 'false'),
  },
  {
    name: 'lazy-result-accepted',
    cell: 'pg',
    hazard: 'lazy',
    check: 'lost-write',
    edit: edit('src/client/lazy-work.ts', 'if (kind === undefined)', 'if (true)'),
  },

  // A session has one user at a time, and returns to its pool clean.
  {
    name: 'session-state-shared',
    cell: 'pg',
    hazard: 'shared-session',
    check: 'lost-write',
    edit: edit(QUEUE, 'conflict !== undefined', 'false'),
  },
  {
    name: 'stalled-stream-unnoticed',
    cell: 'pg',
    hazard: 'pg-stall',
    programs: 1,
    check: 'hang',
    edit: edit(`${SQL}/branch/stream-watch.ts`, 'stalledMs <= STALL_MS', 'true'),
  },
  {
    name: 'abandoned-work-adopted',
    cell: 'pg',
    hazard: 'abandoned',
    programs: 10,
    check: 'surviving-write',
    edit: edit(PG_DRIVER, "this.run('ROLLBACK')", "this.run('SELECT')"),
  },
  {
    name: 'two-statements-at-once',
    cell: 'pg',
    hazard: 'beside',
    check: 'crash',
    edit: edit(QUEUE, 'mustWait = this.#isSending ||', 'mustWait ='),
  },
  {
    name: 'released-without-rollback',
    cell: 'pg',
    hazard: 'failure',
    programs: 1,
    check: 'left-in-transaction',
    edit: edit(LIFECYCLE, 'steps.rollBack(held)', 'Promise.resolve()'),
  },
  {
    name: 'changed-session-kept',
    cell: 'pg',
    hazard: 'shared-session',
    programs: 2,
    check: 'leaked-connection',
    edit: edit(
      LIFECYCLE,
      '!this.#parts.queue.work.changesSession) held.release()',
      'this.#parts.queue.work.changesSession) return\n      else if (true) held.release()',
    ),
  },

  // What cannot roll back is refused. If Concordat notices it too late, it reports an escape.
  {
    name: 'commit-sent',
    cell: 'pg',
    hazard: 'hidden',
    check: 'needless-escape',
    edit: edit(QUEUE, 'facts?.ending !== undefined', 'false'),
  },
  {
    name: 'dblink-admitted',
    cell: 'pg',
    hazard: 'dblink',
    check: 'surviving-write',
    edit: edit(QUEUE, 'facts?.remoteCall !== undefined', 'false'),
  },
  {
    name: 'myisam-admitted',
    cell: 'mariadb',
    hazard: 'non-transactional',
    check: 'needless-escape',
    edit: edit('src/databases/mysql/catalog.ts', 'if (irreversible !== undefined)', 'if (false)'),
  },
  {
    name: 'eager-table-admitted',
    cell: 'pg',
    hazard: 'at-once',
    check: 'needless-escape',
    edit: edit('src/databases/postgres/branch/eager-watch.ts', 'if (irreversible === undefined)', 'if (true)'),
  },
  {
    name: 'escape-not-reported',
    cell: 'mariadb',
    hazard: 'trigger',
    check: 'surviving-write',
    edit: edit('src/client/commit/escapes.ts', 'first === undefined', 'true'),
  },
  {
    name: 'lost-session-hides-escape',
    cell: 'mariadb',
    hazard: 'cut-trigger',
    check: 'surviving-write',
    edit: edit('src/databases/mysql/statements/statement-sender.ts', '!this.#hasRolledBack', 'false'),
  },
  {
    name: 'escape-counts-as-abort',
    cell: 'pg',
    hazard: 'opaque',
    check: 'wrong-answer',
    edit: edit(
      'src/client/outcomes.ts',
      "case 'escaped':\n        return 'unknown'",
      "case 'escaped': return 'aborted'",
    ),
  },
  {
    name: 'hooks-dropped-silently',
    cell: 'pg',
    hazard: 'dropped-hook',
    programs: 1,
    check: 'missing-warning',
    edit: edit(HOOKS, 'registered.length === 0', 'true'),
  },

  // The lexer finds every command, and takes nothing else for one.
  {
    name: 'prepare-not-recognized',
    cell: 'pg',
    hazard: 'hidden',
    check: 'left-prepared',
    edit: edit(`${SQL}/text/classify.ts`, '(?:start|prepare) transaction', 'start transaction'),
  },
  {
    name: 'dollar-quote-read-as-code',
    cell: 'pg',
    hazard: 'late-send',
    check: 'needless-abort',
    edit: edit(`${SQL}/text/lexer.ts`, "token.startsWith('$')", 'false'),
  },

  // An ORM's objects and the methods of workflows share the fate of their transaction.
  {
    name: 'objects-not-restored',
    cell: 'pg/sequelize',
    hazard: 'entity',
    check: 'surviving-write',
    edit: edit(HOOKS, "ending !== 'committed'", 'false'),
  },
  {
    name: 'flush-not-required',
    cell: 'pg/mikro-orm',
    hazard: 'unflushed',
    check: 'lost-write',
    edit: edit('src/integrations/mikro-orm/unit-of-work.ts', 'isFlushed(pin.em ?? weak.deref())', 'true'),
  },
  {
    name: 'uncommitted-result-cached',
    cell: 'pg/typeorm',
    hazard: 'remembered',
    check: 'lost-write',
    edit: edit(`${SQL}/orm-objects/intercept.ts`, 'call() : Promise.resolve()', 'call() : call()'),
  },
  {
    name: 'lone-send-admitted',
    cell: 'pg',
    hazard: 'loose-send',
    check: 'surviving-write',
    edit: edit('src/workflows/sql-tables/transaction-joiner.ts', 'throw refuseAlone(call)', 'undefined'),
  },
]
