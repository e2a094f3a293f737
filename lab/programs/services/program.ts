import type { Framework, ServiceCell, Stack } from '../matrix.ts'
import type { Side } from '../program.ts'

const WITH_REQUEST: readonly Framework[] = ['node', 'express', 'fastify']
const WITH_RESPONSE: readonly Framework[] = ['hono', 'fetch']
const WITH_MIDDLEWARE = [...WITH_REQUEST, ...WITH_RESPONSE]
const ALL: readonly Framework[] = [...WITH_MIDDLEWARE, 'run']

/** How a call may differ from one that runs its body and succeeds, and the frameworks in which that is possible. */
export const VARIANTS = {
  /** The status 409. */
  conflict: ALL,
  /** The status 503, in the first attempt. */
  unavailable: ALL,
  /** The handler returns a `Response` with the status 409, which the caller does not pass to `tx.joined`. */
  'returned-conflict': ['fastify'],
  /** An outer layer replaces the status with 500, and keeps the headers. */
  overridden: WITH_MIDDLEWARE,
  /** A balancer first sends the request to the other replica, which responds with 503. */
  balanced: ALL,
  /** A proxy first sends the request to the other replica, which writes and succeeds, and drops that response. */
  duplicated: ALL,
  /** An outer layer passes on a request without `rawHeaders`, as a test or a serverless adapter does. */
  'hand-made': WITH_REQUEST,
  /** The callback of `tx.call` first sends the ticket to the other replica, which writes and succeeds. */
  'fanned-out': ['run'],
  /** The response has the headers of the last response that the handler received. */
  relayed: WITH_MIDDLEWARE,
  /** The route continues from a listener of the request, as it does behind a body parser such as multer. */
  listener: WITH_REQUEST,
  /** A listener of `close` writes after the response. */
  'late-listener': WITH_REQUEST,
  /** A listener that precedes the middleware writes, which must commit by itself. */
  'access-log': WITH_REQUEST,
  /** The body runs in an `onRequest` hook. */
  'early-hook': ['fastify'],
  /** The response's body writes when it is read. */
  streamed: WITH_MIDDLEWARE,
  /** The response throws when it is read, as an invalid one of @hono/node-server does. */
  unreadable: WITH_RESPONSE,
  /** The handler does not await its last write. */
  forgotten: ALL,
  /** The handler responds right after it has left the loop over a stream of Knex. Only in MySQL and MariaDB. */
  'left-stream': ALL,
  /** The handler returns an iterator that writes. */
  lazy: ['run'],
  /** The handler calls `send()` without returning the reply, so Fastify sends a second response. */
  'sent-twice': ['fastify'],
  /** The service has no middleware, so its write commits by itself and its response has no report. */
  unjoined: ALL,
  /** The handler forwards the ticket from `c.env.incoming`. */
  incoming: ['hono'],
  /** The handler forwards an unmarked copy of the ticket after its response. That is like a repetition, which must not commit. */
  'late-copy': ALL,
  /** The status 409. The pool's listener writes when the call's connection is released, which must commit by itself. */
  'pool-listener': ALL,
} as const satisfies Record<string, readonly Framework[]>
export type Variant = keyof typeof VARIANTS

/** How a service with its own handlers may differ from one whose `work` records a write, and whose `commit` books it. */
export const HANDLER_FAULTS = [
  /** `prepare` has a transient failure, in the first attempt. */
  'transient-prepare',
  /** `prepare` wraps a transient failure in an error with `retryable: false`. */
  'refusing-prepare',
  /** A procedure commits the local transaction. Only in MySQL and MariaDB. */
  'escaping-prepare',
  'escaping-work',
  /** The same in an instance that does not vote. */
  'escaping-work-elsewhere',
  /** The same, and that instance's pool is then full for over two seconds. */
  'escaping-work-crowded',
  /** The same in `commit`, before its work and only the first time. */
  'escaping-commit',
  /** The handler returns a cold Observable: `work` always, and the others only the first time. */
  'lazy-work',
  'lazy-commit',
  'lazy-abort',
  /** `commit` does its work and returns a hot Observable. */
  'hot-commit',
  /** `work` sends RESET ALL, in the second database, which is always PostgreSQL. */
  'resetting-work',
  /** `work` changes a setting of its session there, and fails if an earlier handler's change has stayed. */
  'setting-work',
  /** Another service, which has a URL and votes in its response. */
  'early-vote',
  /** The same in an earlier release, which votes although the ticket of a joined handler forbids it. */
  'forbidden-vote',
] as const
export type HandlerFault = (typeof HANDLER_FAULTS)[number]

const OTHER_HAZARDS = [
  'failure',
  'throw',
  'unprepared',
  'trigger',
  'unclear-hook',
  'nested-send',
  'repeated',
  'forwarded',
  'handlers',
  'second-escape',
  'late-response',
  'early-vote',
  'forbidden-vote',
] as const
export type ServiceHazard = Variant | (typeof OTHER_HAZARDS)[number]
export const SERVICE_HAZARDS: readonly ServiceHazard[] = [...OTHER_HAZARDS, ...(Object.keys(VARIANTS) as Variant[])]

/** A service calls only those of the next level, because a handler cannot call its own process. */
export const LEVELS = 3

export interface Call {
  readonly kind: 'call'
  readonly replica: 0 | 1
  readonly framework: Framework
  /** `tx.fetch`, `tx.headers` with `tx.joined`, or `tx.call`. The others pass on the handler's own ticket. */
  readonly via: 'fetch' | 'headers' | 'call' | 'forward' | 'forward-raw' | 'forward-unawaited' | 'forward-late'
  readonly isOptional: boolean
  /** Whether the caller continues after an error status, although the call is not optional. */
  readonly isUnchecked: boolean
  readonly variant?: Variant | undefined
  /** Whether `tx.joined` gets only the headers. */
  readonly omitsStatus?: boolean
  /** The handler. */
  readonly body: Steps
}

/** A call to a service with its own handlers. Its error is caught, so only the service's vote can prevent the commit. */
export interface Enlist {
  readonly kind: 'enlist'
  /** The database of its journal. */
  readonly side: Side
  readonly fault: HandlerFault | undefined
}

/** Each is valid in the caller and in any handler, so that a program can shrink. */
export type Step =
  | Call
  | Enlist
  | { readonly kind: 'parallel'; readonly body: Steps }
  | { readonly kind: 'write'; readonly side: Side }
  /** A statement that fails, and whose error is caught. */
  | { readonly kind: 'failure' }
  /** A transient error is thrown only in the first attempt. */
  | { readonly kind: 'throw'; readonly isTransient: boolean }
  /** In the first attempt, PREPARE fails with a serialization failure. */
  | { readonly kind: 'unprepared' }
  /** A write whose trigger writes to a MyISAM table. */
  | { readonly kind: 'trigger' }
  | { readonly kind: 'hook'; readonly after: 'afterCommit' | 'afterRollback' }
  /** A hook that may belong to a savepoint that is rolled back. */
  | { readonly kind: 'unclear-hook' }
  /** A message that is sent with the handle of a nested transaction. */
  | { readonly kind: 'nested-send' }
  /** A transient error in the caller. Before the retry, an earlier call succeeds without a report. Does nothing in a handler. */
  | { readonly kind: 'late-response' }
export type Steps = readonly Step[]

/** The callback of a transaction with two attempts. */
export interface ServiceProgram {
  readonly hazards: readonly ServiceHazard[]
  readonly body: Steps
}

export interface ServiceSetup {
  readonly cell: ServiceCell
  /** `b` is always in PostgreSQL. */
  readonly stacks: Readonly<Record<Side, Stack>>
  /** Only for the mode `deciding`. */
  readonly decideIn: Side
}

export interface ServiceRound {
  readonly seed: number
  readonly setup: ServiceSetup
  readonly programs: readonly ServiceProgram[]
}

/** The steps of `body` at any depth. */
export function stepsIn(body: Steps): Step[] {
  return body.flatMap((step) => [step, ...('body' in step ? stepsIn(step.body) : [])])
}

export function callsIn(body: Steps): Call[] {
  return stepsIn(body).filter((step) => step.kind === 'call')
}

export function votesEarly(fault: HandlerFault | undefined): boolean {
  return fault === 'early-vote' || fault === 'forbidden-vote'
}

export function enlistsIn(body: Steps): Enlist[] {
  return stepsIn(body).filter((step) => step.kind === 'enlist')
}

/** One line for each step. */
export function formatServiceProgram({ body }: ServiceProgram): string[] {
  return ['transaction', ...formatSteps(body)]
}

function formatSteps(body: Steps): string[] {
  return body.flatMap(({ kind, ...fields }) => {
    const shown = Object.entries(fields).filter(([key, value]) => key !== 'body' && (value ?? false) !== false)
    const head = [kind, ...shown.map((field) => field.join('='))].join(' ')
    return [head, ...('body' in fields ? formatSteps(fields.body) : [])].map((line) => `  ${line}`)
  })
}
