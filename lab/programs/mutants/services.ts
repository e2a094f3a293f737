// Faults with services that join.
import { edit } from '../../sim/mutants/mutant.ts'
import { callsIn, type ServiceProgram, type Steps, stepsIn } from '../services/program.ts'
import { EXPIRY_MUTANTS } from './expiry.ts'
import { HANDLER_MUTANTS } from './handlers.ts'
import { hasCall, type ServiceMutant, throws } from './mutant.ts'
import { UNREPORTED_MUTANTS } from './unreported.ts'

const JOINED = 'src/client/calls/joined-transaction.ts'
const OUTGOING = 'src/client/calls/outgoing-calls.ts'
const JOINING = 'src/participant/joining'
const ADD_REPORT = `${JOINING}/add-report.ts`
const CONTINUE_IN = `${JOINING}/continue-in.ts`
const MIDDLEWARE = `${JOINING}/middleware.ts`
const WITHHOLDS = "return this.phase === 'working' || this.#tx.branches.some("

const NODE = 'postgres/joined/node'
const FASTIFY = 'postgres/joined/fastify'
const HONO = 'postgres/joined/hono'
const FETCH = 'postgres/joined/fetch'
const RUN = 'postgres/joined/run'

const writes = (body: Steps): boolean => stepsIn(body).some(({ kind }) => kind === 'write')
/** The call with the hazard writes, and then the caller throws. */
const abortsAfterWrite = (program: ServiceProgram): boolean =>
  throws(program) && hasCall(({ variant, body }) => variant !== undefined && writes(body))(program)

const relaysToCommit = (program: ServiceProgram): boolean =>
  !throws(program) && hasCall(({ variant, body }) => variant !== undefined && writes(body))(program)

const MUTANTS: readonly ServiceMutant[] = [
  {
    name: 'a service that withholds the unused branch numbers of an earlier call',
    cell: RUN,
    hazard: 'repeated',
    check: 'needless-abort',
    edits: [edit(JOINED, WITHHOLDS, 'return true || this.#tx.branches.some(')],
  },
  {
    name: 'a replica that withholds the branch numbers of a call that a balancer has repeated',
    cell: NODE,
    hazard: 'balanced',
    shape: hasCall(({ body }) => {
      const [first, second] = body.filter((step) => step.kind === 'call')
      return first?.variant === 'balanced' && second !== undefined && second.replica !== first.replica
    }),
    check: 'needless-abort',
    edits: [edit(JOINED, WITHHOLDS, "return this.phase !== 'joined' || this.#tx.branches.some(")],
  },
  {
    name: 'a tx.call() that keeps only the last of two successful reports',
    cell: RUN,
    hazard: 'fanned-out',
    roundPrograms: 3,
    check: 'lost-write',
    edits: [edit('src/client/calls/outgoing-calls.ts', "reports.some(({ state }) => state === 'joined')", 'false')],
  },
  {
    name: 'a service that takes an equal ticket for a repetition',
    cell: RUN,
    hazard: 'repeated',
    shape: ({ body }) => callsIn(body).length > body.length && !writes(body),
    check: 'needless-abort',
    edits: [
      edit(
        `${JOINING}/joined-calls.ts`,
        '    const { slackMs } = JOINING_DEFAULTS',
        `const earlier = this.find(ticket.txid, ticket.numbers[0])?.ticket
        if (earlier?.call === ticket.call && String(earlier.numbers) === String(ticket.numbers)) return undefined
        const { slackMs } = JOINING_DEFAULTS`,
      ),
    ],
  },
  {
    name: 'a joined call that ignores the objection of its hooks',
    cell: RUN,
    hazard: 'unclear-hook',
    check: 'ignored-failure',
    edits: [edit(JOINED, 'calls?.unreported() ?? this.#tx.objection', 'calls?.unreported()')],
  },
  {
    name: "a transient failure of a service's PREPARE that is not retried",
    cell: RUN,
    hazard: 'unprepared',
    check: 'needless-abort',
    edits: [edit(JOINED, 'this.#voteToAbort(isRetryable(result.cause))', 'this.#voteToAbort(false)')],
  },
  {
    name: "a service's escape that a later abort causes, and that is not reported",
    cell: 'mariadb/joined/run',
    hazard: 'trigger',
    shape: throws,
    check: 'surviving-write',
    edits: [edit(JOINED, 'if (await session?.escapesOnAbort?.())', 'if (false)')],
  },
  {
    name: 'a response that does not wait for the rollback that reveals an escape',
    cell: 'mariadb/joined/node',
    hazard: 'trigger',
    shape: hasCall(({ body }) => body.at(-1)?.kind === 'throw'),
    check: 'surviving-write',
    edits: [edit(JOINED, 'Promise.allSettled([this.#revealing, ...revealing])', 'Promise.resolve()')],
  },
  {
    name: 'a second response of Fastify that is queued behind a delayed one',
    cell: 'mariadb/joined/fastify',
    hazard: 'sent-twice',
    shape: hasCall(
      ({ variant, body }) => variant !== undefined && body.some((step) => 'side' in step && step.side === 'a'),
    ),
    check: 'needless-abort',
    edits: [
      edit(`${JOINING}/delay-response.ts`, '    else refuseHeader()\n', ''),
      edit(ADD_REPORT, 'if (reporting.has(response)) return', ''),
    ],
  },
  {
    name: "a write in a request's listener that commits by itself",
    cell: NODE,
    hazard: 'listener',
    shape: abortsAfterWrite,
    check: 'surviving-write',
    edits: [
      edit(
        CONTINUE_IN,
        'joined.call(() => Reflect.apply(emit, request, args) as boolean)',
        'Reflect.apply(emit, request, args)',
      ),
    ],
  },
  {
    name: 'a write in a listener of close after the response that commits by itself',
    cell: NODE,
    hazard: 'late-listener',
    shape: throws,
    check: 'surviving-write',
    edits: [
      edit(
        CONTINUE_IN,
        'boolean => joined.call(',
        "boolean => args[0] === 'close' && joined.phase !== 'working' ? Reflect.apply(emit, request, args) : joined.call(",
      ),
    ],
  },
  {
    name: 'an access log that becomes a part of the call',
    cell: NODE,
    hazard: 'access-log',
    check: 'lost-write',
    edits: [edit(CONTINUE_IN, '    keepEarlierListenersOutside(request)\n', '')],
  },
  {
    name: 'a write in an early hook of Fastify that commits by itself',
    cell: FASTIFY,
    hazard: 'early-hook',
    shape: abortsAfterWrite,
    check: 'surviving-write',
    edits: [edit(MIDDLEWARE, 'if (joined?.isStrict) continueIn', 'if (false) continueIn')],
  },
  {
    name: 'a caller that trusts the report over an error status',
    cell: NODE,
    hazard: 'overridden',
    shape: hasCall(({ variant, isOptional, body }) => variant !== undefined && isOptional && writes(body)),
    check: 'surviving-write',
    edits: [edit(OUTGOING, "'joined' && (status === undefined || status < FAILED_STATUS)", "'joined'")],
  },
  {
    name: 'an optional call that was rolled back and seems to succeed',
    cell: NODE,
    hazard: 'failure',
    shape: hasCall(
      ({ via, isOptional, body }) => via === 'fetch' && isOptional && body.at(-1)?.kind === 'failure' && writes(body),
    ),
    check: 'lost-write',
    edits: [edit(OUTGOING, 'const isMisleading = !hasJoined', 'const isMisleading = false')],
  },
  {
    name: 'a tx.joined() that hides a transient failure behind a later call',
    cell: NODE,
    hazard: 'unavailable',
    shape: ({ body }) =>
      body.some(
        (step) =>
          step.kind === 'parallel' &&
          callsIn(step.body).every(({ via, isOptional }) => via === 'headers' && !isOptional) &&
          step.body.some(
            (each) => each.kind === 'call' && each.variant !== undefined && each.isUnchecked && each.body.length === 0,
          ),
      ),
    check: 'needless-abort',
    edits: [edit(OUTGOING, 'const wasOpen = this.#tx.isOpen', 'const wasOpen = true')],
  },
  {
    name: 'a TXN_ENDED that hides a transient failure of a call',
    cell: NODE,
    hazard: 'unavailable',
    shape: ({ body: [first, second] }) =>
      first?.kind === 'call' &&
      first.variant !== undefined &&
      first.isUnchecked &&
      !first.isOptional &&
      second?.kind === 'write',
    check: 'needless-abort',
    edits: [edit('src/client/retryable.ts', 'mayRunAgain(error.cause)', 'false')],
  },
  {
    name: 'an abort that is not reported to a service below a failed optional call',
    cell: NODE,
    hazard: 'overridden',
    shape: (program) => {
      const [outer, inner, ...others] = callsIn(program.body)
      const isBelow = outer?.body.length === 1 && outer.body[0] === inner && !outer.isOptional && others.length === 0
      return isBelow && inner?.isOptional === true && abortsAfterWrite(program)
    },
    check: 'left-in-transaction',
    edits: [edit(OUTGOING, 'return this.#count > 0', 'return this.#open.size > 0 || this.#abortedBy !== undefined')],
  },
  {
    name: "a report in writeHead() that replaces the service's own",
    cell: NODE,
    hazard: 'relayed',
    shape: relaysToCommit,
    check: 'needless-abort',
    edits: [edit(ADD_REPORT, 'rest.map((argument) => moveReport(argument, response))', 'rest')],
  },
  {
    name: "a report that Hono copies over the service's own",
    cell: HONO,
    hazard: 'relayed',
    shape: relaysToCommit,
    check: 'needless-abort',
    edits: [edit(MIDDLEWARE, 'if (value !== null) context.res.headers.set(name, value)', '')],
  },
  {
    name: 'an error status in a Response that Fastify ignores',
    cell: FASTIFY,
    hazard: 'returned-conflict',
    shape: hasCall(
      ({ variant, via, isOptional, body }) => variant !== undefined && via === 'headers' && isOptional && writes(body),
    ),
    check: 'surviving-write',
    edits: [
      edit(MIDDLEWARE, 'payload instanceof Response ? payload.status : reply.statusCode', 'reply.statusCode'),
      edit(ADD_REPORT, 'joined.headers(status < FAILED_STATUS)', 'joined.headers(true)'),
    ],
  },
  {
    name: 'a call that stays open after Hono has failed to read its response',
    cell: HONO,
    hazard: 'unreadable',
    check: 'left-in-transaction',
    edits: [
      edit(MIDDLEWARE, 'response = await withReport(context.res, joined, context.error === undefined)', ''),
      edit(
        MIDDLEWARE,
        'context.res = response',
        'context.res = response = await withReport(context.res, joined, context.error === undefined)',
      ),
    ],
  },
  {
    name: 'a write in a streamed body that commits by itself',
    cell: FETCH,
    hazard: 'streamed',
    shape: throws,
    check: 'surviving-write',
    edits: [edit(ADD_REPORT, 'response.body && readWithin(joined, response.body)', 'response.body')],
  },
  {
    name: 'an unawaited write of a fetch handler that is dropped',
    cell: FETCH,
    hazard: 'forgotten',
    check: 'lost-write',
    edits: [edit(ADD_REPORT, 'await new Promise<void>((resolve) => process.nextTick(resolve))', '')],
  },
  {
    name: 'a failed call because its handler has responded right after leaving a stream of Knex',
    cell: 'mariadb/joined/node',
    hazard: 'left-stream',
    roundPrograms: 6,
    check: 'needless-abort',
    edits: [edit(JOINED, 'succeeded && this.isStreaming', 'false')],
  },
  {
    name: 'a failed call because its route of Fastify has returned right after leaving a stream of Knex',
    cell: 'mariadb/joined/fastify',
    hazard: 'left-stream',
    roundPrograms: 6,
    check: 'needless-abort',
    edits: [edit(MIDDLEWARE, 'joined?.isStreaming === false', 'joined !== undefined')],
  },
  {
    name: "a forwarded ticket whose work the service's own report hides",
    cell: FETCH,
    hazard: 'forwarded',
    isStrict: false,
    check: 'lost-write',
    edits: [edit(JOINED, 'this.#forwarded.merge(this.#report(succeeded))', 'this.#report(succeeded)')],
  },
  {
    name: 'a ticket in raw headers that is forwarded unnoticed',
    cell: NODE,
    hazard: 'forwarded',
    isStrict: false,
    shape: hasCall(({ via }) => via === 'forward-raw'),
    check: 'lost-write',
    edits: [edit(`${JOINING}/watch-forwarding.ts`, " ?? ticketInText(Reflect.get(request, '_header'))", '')],
  },
  {
    name: 'a ticket that undici 5 forwards unnoticed',
    cell: NODE,
    hazard: 'forwarded',
    isStrict: false,
    shape: (program) => !throws(program) && hasCall(({ via }) => via === 'forward-undici-5')(program),
    roundPrograms: 3,
    check: 'lost-write',
    edits: [edit(`${JOINING}/watch-forwarding.ts`, 'ticketInText(request.headers) ?? ', '')],
  },
  {
    name: 'a ticket that is forwarded without an await, under strict',
    cell: NODE,
    hazard: 'forwarded',
    shape: hasCall(({ via }) => via === 'forward-unawaited'),
    check: 'lost-write',
    edits: [
      edit(`${JOINING}/call-admission.ts`, 'spend(SPENT + header)', 'void 0'),
      edit(JOINED, 'if (!this.isStrict) return\n', 'return\n'),
    ],
  },
  {
    name: "a ticket that is forwarded from gRPC's metadata, under strict",
    cell: RUN,
    hazard: 'forwarded',
    shape: hasCall(({ via }) => via === 'forward-unawaited'),
    check: 'lost-write',
    edits: [
      edit(`${JOINING}/spend-ticket.ts`, 'Reflect.set(carried, 0, spent)', 'return'),
      // Concordat does not see a request of gRPC.
      edit(JOINED, 'if (!this.isStrict) return\n', 'return\n'),
    ],
  },
  {
    name: "a ticket that is forwarded from Hono's request of Node.js, under strict",
    cell: HONO,
    hazard: 'incoming',
    shape: (program) => !throws(program) && hasCall(({ via }) => via === 'forward-unawaited')(program),
    roundPrograms: 3,
    check: 'lost-write',
    edits: [
      edit(`${JOINING}/spend-ticket.ts`, 'spendInNode(incoming, spent)', 'void 0'),
      // Concordat does not see every HTTP client.
      edit(JOINED, 'if (!this.isStrict) return\n', 'return\n'),
    ],
  },
  {
    name: 'a copy of the ticket that is sent after the response, under strict',
    cell: NODE,
    hazard: 'late-copy',
    shape: relaysToCommit,
    roundPrograms: 3,
    check: 'lost-write',
    edits: [edit(JOINED, "else this.giveUp('its handler forwarded the ticket after the response')", '')],
  },
  {
    name: "a pool's listener that runs in the context of a failed call",
    cell: NODE,
    hazard: 'pool-listener',
    roundPrograms: 3,
    check: 'lost-write',
    edits: [
      edit(JOINED, 'detached(() => this.#rollBack())', 'this.#rollBack()'),
      // The pool itself now detaches its listeners too.
      edit('src/databases/sql/ambient/raw-pool.ts', 'ambientTransaction() ? detached(emit) : emit()', 'emit()'),
    ],
  },
  {
    name: 'an iterator from joins.run whose writes commit by themselves',
    cell: RUN,
    hazard: 'lazy',
    shape: throws,
    check: 'surviving-write',
    edits: [edit(`${JOINING}/run-call.ts`, " && typeof next !== 'function') return value", ') return value')],
  },
  {
    name: 'a service that keeps its locks after a commit in one phase',
    cell: NODE,
    hazard: 'overridden',
    roundPrograms: 3,
    shape: ({ body: [call, ...rest] }) =>
      rest.length === 0 && call?.kind === 'call' && call.isOptional && call.variant !== undefined && writes(call.body),
    check: 'left-in-transaction',
    edits: [edit('src/client/commit/committer.ts', 'finisher.reportCommit(decider, all)', 'return')],
  },
  {
    name: 'a service that keeps its locks after the only database has refused to commit',
    cell: NODE,
    hazard: 'overridden',
    roundPrograms: 3,
    shape: ({ body: [call, ...rest] }) =>
      rest.length === 1 &&
      rest[0]?.kind === 'unprepared' &&
      call?.kind === 'call' &&
      call.isOptional &&
      call.variant !== undefined &&
      writes(call.body),
    check: 'left-in-transaction',
    edits: [edit('src/client/commit/committer.ts', 'finisher.reportRefusal(all)', 'return')],
  },
  {
    name: 'a commit without a successful call, of which its service does not warn',
    cell: NODE,
    hazard: 'duplicated',
    roundPrograms: 2,
    shape: relaysToCommit,
    check: 'missing-warning',
    edits: [edit(JOINED, "(decision === 'commit' || isForgotten))", 'false)')],
  },
  {
    name: 'a successful call that is rolled back at its deadline without a warning',
    cell: NODE,
    hazard: 'duplicated-expired',
    roundPrograms: 2,
    shape: relaysToCommit,
    check: 'missing-warning',
    edits: [edit(JOINED, "this.phase === 'joined' && this.branches.some(({ phase }) => phase === 'open')", 'false')],
  },
  {
    name: 'a ticket that is forwarded without a warning, under strict',
    cell: NODE,
    hazard: 'forwarded',
    roundPrograms: 2,
    shape: hasCall(({ via }) => via === 'forward'),
    check: 'missing-warning',
    edits: [
      edit(
        JOINED,
        'warnOnce(FORWARDED_TICKET)',
        "if (!this.isStrict || this.phase !== 'working') warnOnce(FORWARDED_TICKET)",
      ),
    ],
  },
  {
    name: "a joined handler's message that waits for its own nested transaction, under strict",
    cell: NODE,
    hazard: 'nested-send',
    roundPrograms: 1,
    // Nothing retries an optional call, so the refusal after five seconds comes only once.
    shape: (program) =>
      !throws(program) &&
      hasCall(({ isOptional, body }) => isOptional && body.some(({ kind }) => kind === 'nested-send'))(program),
    patienceMs: 10_000,
    check: 'needless-abort',
    edits: [
      edit(
        'src/workflows/sql-tables/application-tables.ts',
        'isJoined(tx) ? caller : this.sendIn(tx)',
        'this.sendIn(tx)',
      ),
    ],
  },
  {
    name: 'a request without rawHeaders that fails',
    cell: 'postgres/joined/express',
    hazard: 'hand-made',
    roundPrograms: 2,
    shape: relaysToCommit,
    check: 'needless-abort',
    edits: [
      edit(
        MIDDLEWARE,
        'admission.admit(request, headerOf(request.headers, BRANCH_HEADER),',
        "admission.admit(request, 'rawHeaders' in request ? headerOf(request.headers, BRANCH_HEADER) : request.headers.get(BRANCH_HEADER),",
      ),
    ],
  },
]

/** Their programs are slower than the others. */
export const SERVICE_MUTANTS = [...MUTANTS, ...HANDLER_MUTANTS, ...EXPIRY_MUTANTS, ...UNREPORTED_MUTANTS].map(
  (mutant): ServiceMutant => ({ roundPrograms: 9, ...mutant }),
)
