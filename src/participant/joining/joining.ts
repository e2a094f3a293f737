import { awake, type Clock, parseClusterId, sleep, withPoints } from '../../base/index.ts'
import {
  type Carried,
  type JoinedResource,
  JoinedWork,
  LockWaitReporter,
  type Transaction,
} from '../../client/index.ts'
import { stopIntercepting } from '../../databases/sql/index.ts'
import { joinedName } from '../../protocol/index.ts'
import { JOINED_ACK_POINTS } from '../crash-points.ts'
import { ConnectedEndpoint } from '../endpoint/connected-endpoint.ts'
import { ENDPOINT_DEFAULTS } from '../endpoint/options.ts'
import { type ParticipantSeams, participantSeams, randomFraction, randomIdBytes } from '../seams.ts'
import { CallAdmission } from './call-admission.ts'
import { JoinedBranchManager } from './joined-branch-manager.ts'
import { JoinedCalls } from './joined-calls.ts'
import {
  type ExpressMiddleware,
  type FastifyJoining,
  type FetchHandler,
  fastifyJoining,
  fetchJoining,
  type HonoMiddleware,
  honoMiddleware,
  type JoiningNodeHandler,
  joinNode,
} from './middleware.ts'
import { checkJoiningOptions, type JoiningOptions } from './options.ts'
import { type JoinHandler, type JoinResult, type RunOptions, runCall } from './run-call.ts'
import { SelfDeadlockDetector } from './self-deadlock-detector.ts'
import { watchForwarding } from './watch-forwarding.ts'

/** Random bytes in the process's participant names. */
const INSTANCE_BYTES = 6

/** Short intervals, because an unprepared branch keeps its locks until it is known that its transaction has ended. */
const ENDPOINT_OPTIONS = { ...ENDPOINT_DEFAULTS, scanMs: 250, joinedAskMs: 1_000 }

/** Lets a service join the transactions of its callers. Created by `joining`. */
export class Joining {
  readonly #work: JoinedWork
  readonly #calls: JoinedCalls
  /** One per database, because the participant name in its hello determines which branches it may vote for. */
  readonly #endpoints = new Map<string, ConnectedEndpoint>()
  readonly #admission: CallAdmission
  readonly #selfDeadlocks: SelfDeadlockDetector
  readonly #waits: LockWaitReporter
  readonly #closeTimeoutMs: number
  readonly #clock: Clock
  readonly #stopWatching: (() => void) | undefined
  #closing: Promise<void> | undefined

  /** @internal See `joining`. */
  constructor(options: JoiningOptions, given: Partial<ParticipantSeams> = {}) {
    const seams = participantSeams(given)
    const { clock } = seams
    const { cluster, timeoutMaxMs, openMax, closeTimeoutMs, interceptRejections, logger } = checkJoiningOptions(options)
    if (!interceptRejections) stopIntercepting()
    const { resources } = options
    const clusterId = parseClusterId(cluster)
    this.#closeTimeoutMs = closeTimeoutMs
    this.#clock = clock
    this.#work = new JoinedWork(clock, () => randomFraction(seams), logger)
    const instance = Buffer.from(randomIdBytes(seams)).toString('hex', 0, INSTANCE_BYTES)
    const joinedResources = new Map<string, JoinedResource>()
    for (const resource of resources) {
      const name = joinedName(instance, resource.name)
      const endpoint = new ConnectedEndpoint({ ...options, cluster, name, logger }, seams)
      this.#endpoints.set(resource.name, endpoint)
      const port = withPoints(endpoint.coordinators, JOINED_ACK_POINTS)
      const ack = port.ack.bind(port)
      const finisher = this.#work.finisher({ ack, abort: (request, timeoutMs) => port.abort(request, timeoutMs) })
      joinedResources.set(resource.name, { participant: name, finisher, ack })
    }
    const isClosing = (): boolean => this.#closing !== undefined
    const [first] = this.#endpoints.values()
    const home = { resource: resources[0]!, coordinators: first!.coordinators }
    const calls = new JoinedCalls(this.#work, joinedResources, home)
    this.#calls = calls
    const waits = new LockWaitReporter({ coordinators: first!.coordinators, clock, running: calls })
    this.#waits = waits
    this.#admission = new CallAdmission({ clusterId, calls, waits, openMax, timeoutMaxMs, isClosing, logger })
    this.#selfDeadlocks = new SelfDeadlockDetector({ calls: () => calls.values(), clock, logger })
    // A simulated process crashes without `close()`, and a subscription would keep it in memory.
    if (given.network === undefined) this.#stopWatching = watchForwarding((ticket) => this.#admission.holderOf(ticket))
    for (const [database, endpoint] of this.#endpoints)
      endpoint.start(new JoinedBranchManager(calls, database), ENDPOINT_OPTIONS)
  }

  /**
   * The transaction of a call, as `transaction()` passes it to its callback; undefined if the call has none. Use it
   * only until the answer begins.
   *
   * @param request what the framework gives to the handler (Express, node:http, Fastify), or its `Request` (Hono:
   * `c.req.raw`)
   */
  transaction(request: object): Transaction | undefined {
    return this.#admission.joinedBy(request)?.tx
  }

  /** For Express (and Connect): `app.use(joining.express())`, before the routes. */
  express(): ExpressMiddleware {
    return (request, response, next) => void joinNode(this.#admission, request, response, next)
  }

  /** For Fastify: `app.register(joining.fastify())`, before the routes. */
  fastify(): FastifyJoining {
    return fastifyJoining(this.#admission)
  }

  /** For Hono: `app.use(joining.hono())`, before the routes. */
  hono(): HonoMiddleware {
    return honoMiddleware(this.#admission)
  }

  /** For `node:http`: `createServer(joining.node((request, response) => …))`. */
  node(handler: JoiningNodeHandler): JoiningNodeHandler {
    return (request, response) => joinNode(this.#admission, request, response, () => handler(request, response))
  }

  /** For every other framework with `Request` and `Response`. */
  fetch(handler: FetchHandler): FetchHandler {
    return fetchJoining(this.#admission, handler)
  }

  /**
   * For any transport: runs `handler` in the transaction of `ticket`, or as an ordinary call if there is none. If it throws, its work is
   * rolled back. Send the result's `report` to the caller's `tx.call()`, also with a failure. It rejects only for invalid arguments.
   *
   * @example
   * import type { Joining } from 'concordat/joining'
   *
   * async function onRequest(joins: Joining, { ticket, seat }: { ticket?: string; seat: number }) {
   *   const { ok, error, report } = await joins.run(ticket, () => flights.query('insert into seats values ($1)', [seat]))
   *   return { report, error: ok ? undefined : String(error) }
   * }
   */
  run<T>(ticket: Carried, handler: JoinHandler<T>, options: RunOptions = {}): Promise<JoinResult<T>> {
    return runCall(this.#admission, ticket, handler, options)
  }

  /** The number of joined calls that have not ended. */
  get openCount(): number {
    return this.#calls.size
  }

  /**
   * Refuses new calls, waits up to `closeTimeoutMs` until the joined ones have ended, abandons the rest, and
   * disconnects. The coordinators' resolver settles branches that are still prepared. Your pools stay open.
   */
  close(): Promise<void> {
    this.#closing ??= awake(this.#clock, () => this.#close())
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    const { background } = this.#work
    const dueMs = this.#clock.monotonicMs() + this.#closeTimeoutMs
    // The endpoints' inquiries remove ended calls.
    while (this.#calls.size > 0 && this.#clock.monotonicMs() < dueMs) await sleep(this.#clock, CLOSE_POLL_MS)
    this.#selfDeadlocks.stop()
    this.#waits.stop()
    this.#stopWatching?.()
    for (const joined of this.#calls.values()) joined.leave()
    background.stop()
    await background.idle(this.#closeTimeoutMs)
    for (const joined of this.#calls.values()) joined.dispose()
    await Promise.all([...this.#endpoints.values()].map((endpoint) => endpoint.close()))
  }
}

const CLOSE_POLL_MS = 20

/**
 * Lets a service join the transactions of its callers: the handler of a call with the header `concordat-tx` runs inside
 * the caller's transaction, and its work in these databases commits or aborts with it. The process needs no port for
 * the coordinators and stores nothing on disk. See docs/guides/services.md.
 *
 * @param seams only for the simulator
 * @throws InvalidOptionsError, MalformedIdError
 * @example
 * import { joining } from 'concordat/joining'
 * import express from 'express'
 *
 * const joins = await joining({ coordinators: ['10.0.0.1:7400'], cluster: 'trips', resources: [flights] })
 * const app = express()
 * app.use(joins.express())
 * app.post('/seats/:id', async (request, response) => {
 *   // This query is part of the caller's transaction.
 *   const { rowCount } = await flights.query('update seats set taken = true where id = $1 and not taken', [request.params.id])
 *   // An error status aborts the caller's transaction.
 *   response.sendStatus(rowCount === 1 ? 200 : 409)
 * })
 */
export function joining(options: JoiningOptions, seams: Partial<ParticipantSeams> = {}): Promise<Joining> {
  return Promise.resolve(new Joining(options, seams))
}
