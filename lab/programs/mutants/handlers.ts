// Faults of services with their own handlers.
import { edit } from '../../sim/mutants/mutant.ts'
import { callsIn, enlistsIn, type HandlerFault } from '../services/program.ts'
import { type ServiceMutant, throws } from './mutant.ts'

const CALLS = 'src/participant/service/handler-calls.ts'
const MANAGER = 'src/participant/service/branch-manager.ts'
const JOURNAL = 'src/participant/sql-journal/sql-journal.ts'
const EVIDENCE = 'recorded.hasEscaped ? ESCAPED : cast?.evidence'
const UNSTORED_ESCAPE = edit(JOURNAL, 'if (hasEscaped) await', 'if (false) await')
const TRUSTS_LAZY_RESULTS = edit(
  CALLS,
  'handlers[decision](key, sql), false)',
  '(async () => handlers[decision](key, sql))(), false)',
)

/** Programs with this fault. Only those with a lazy `abort` throw. */
function having(fault: HandlerFault): Pick<ServiceMutant, 'cell' | 'hazard' | 'shape' | 'roundPrograms'> {
  return {
    cell: `${fault.startsWith('escaping') ? 'mariadb' : 'postgres'}/joined/run`,
    hazard: 'handlers',
    shape: ({ body }) =>
      enlistsIn(body)[0]?.fault === fault && (body.at(-1)?.kind === 'throw') === (fault === 'lazy-abort'),
    roundPrograms: 3,
  }
}

export const HANDLER_MUTANTS: readonly ServiceMutant[] = [
  {
    name: 'a transient failure of the handler prepare that is not retried',
    ...having('transient-prepare'),
    check: 'needless-abort',
    edits: [edit(CALLS, 'voteToAbort(mayRunAgain(thrown))', 'voteToAbort(false)')],
  },
  {
    name: 'a retry that the error of the handler prepare has forbidden',
    ...having('refusing-prepare'),
    check: 'ignored-failure',
    edits: [
      edit(CALLS, 'import { escapeIn,', 'import { escapeIn, isRetryable,'),
      edit(CALLS, 'mayRunAgain(thrown)', 'isRetryable(thrown)'),
    ],
  },
  {
    name: 'a retry after an escape in the handler prepare',
    ...having('escaping-prepare'),
    check: 'surviving-write',
    edits: [edit(CALLS, EVIDENCE, 'cast?.evidence')],
  },
  {
    name: 'an escape in the handler prepare that is reported as an abort',
    ...having('escaping-prepare'),
    check: 'surviving-write',
    edits: [edit(CALLS, EVIDENCE, 'recorded.hasEscaped ? undefined : cast?.evidence')],
  },
  {
    name: 'an escape in the handler prepare without a warning',
    ...having('escaping-prepare'),
    check: 'missing-warning',
    edits: [
      edit(JOURNAL, 'hasEscaped = this.#warnIfEscaped(key, thrown)', 'hasEscaped = escapeIn(thrown) !== undefined'),
    ],
  },
  {
    name: 'an escape in the handler commit without a warning',
    ...having('escaping-commit'),
    check: 'missing-warning',
    edits: [edit(JOURNAL, 'this.#warnIfEscaped(key, thrown)\n      throw', 'throw')],
  },
  {
    name: 'a vote that the ticket has forbidden without a warning',
    cell: 'postgres/joined/run',
    hazard: 'forbidden-vote',
    shape: (program) => !throws(program) && enlistsIn(program.body).length > 0,
    roundPrograms: 1,
    check: 'missing-warning',
    edits: [edit('src/client/branches/service-branch.ts', 'if (proof && this.#tx.isJoined)', 'if (false)')],
  },
  {
    name: 'an escape in work that is reported as an abort',
    ...having('escaping-work'),
    check: 'surviving-write',
    edits: [edit(MANAGER, 'if (escapeIn(thrown) !== undefined) open.evidence = ESCAPED', ''), UNSTORED_ESCAPE],
  },
  {
    name: "an escape in a service's vote that an escape in another service hides",
    cell: 'mariadb/joined/run',
    hazard: 'second-escape',
    roundPrograms: 2,
    check: 'surviving-write',
    edits: [edit('src/client/commit/escapes.ts', '!isSuspect(voter)', 'tx.calls?.escapes.onAbort.length')],
  },
  {
    name: 'an early vote below a failed optional call that commits',
    cell: 'postgres/joined/run',
    hazard: 'early-vote',
    shape: ({ body }) => body.at(-1)?.kind !== 'throw' && callsIn(body).some(({ variant }) => variant === 'conflict'),
    roundPrograms: 2,
    check: 'surviving-write',
    edits: [
      edit('src/participant/http/service-request-handler.ts', ' || forbidsEarlyVote === true', ''),
      edit('src/coordinator/resolver/branch-settler.ts', '!isPromised || isEarly', '!isPromised'),
    ],
  },
  {
    name: "an escape in work that another instance's vote reports as an abort",
    ...having('escaping-work-elsewhere'),
    check: 'surviving-write',
    edits: [UNSTORED_ESCAPE],
  },
  {
    name: 'an escape in work that is not stored because the pool is full',
    ...having('escaping-work-crowded'),
    roundPrograms: 1,
    check: 'lost-write',
    edits: [edit(JOURNAL, '#storeEscape(key, dueInMs)', '#storeEscape(key, REFUSE_MS)')],
  },
  {
    name: 'an Observable from the work of a service that counts as done, under strict',
    ...having('lazy-work'),
    check: 'lost-write',
    edits: [edit(MANAGER, 'await work(open.key, sql), options.isStrict', 'await work(open.key, sql), false')],
  },
  {
    name: 'an Observable from the handler commit that counts as done',
    ...having('lazy-commit'),
    check: 'lost-write',
    edits: [TRUSTS_LAZY_RESULTS],
  },
  {
    name: 'an Observable from the handler abort that counts as done',
    ...having('lazy-abort'),
    check: 'surviving-write',
    edits: [TRUSTS_LAZY_RESULTS],
  },
  {
    name: 'a handler commit that is repeated after a hot Observable',
    ...having('hot-commit'),
    check: 'surviving-write',
    edits: [edit(CALLS, '(key, sql), false)', '(key, sql), this.#parts.options.isStrict)')],
  },
  {
    name: "a RESET ALL in a service's handler that counts as an escape",
    ...having('resetting-work'),
    check: 'needless-escape',
    edits: [edit('src/databases/local/local-database.ts', 'session.checks?.(gid, limitMs)', 'undefined')],
  },
  {
    name: "a setting of a service's handler that stays in the pool",
    ...having('setting-work'),
    check: 'needless-abort',
    edits: [edit('src/databases/local/local-database.ts', 'this.work?.changesSession === true', 'false')],
  },
]
