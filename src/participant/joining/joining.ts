import { awake, type Clock, sleep } from '../../base/index.ts'
import {
  Background,
  type Carried,
  type ConcordatOptions,
  checkFleet,
  type JoinedService,
  RemoteCoordinators,
  type Transaction,
} from '../../client/index.ts'
import { assertUsable, stopIntercepting } from '../../databases/sql/index.ts'
import { type ParticipantSeams, participantSeams, randomFraction } from '../seams.ts'
import { BranchEndpoints } from './branch-endpoints.ts'
import { CallAdmission } from './call-admission.ts'
import {
  type Doors,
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
import { OpenCalls } from './open-calls.ts'
import { checkJoiningOptions, type JoiningOptions, type JoiningSettings } from './options.ts'
import { OverdueBranches } from './overdue-branches.ts'
import { type JoinHandler, type JoinResult, type RunOptions, runCall } from './run-call.ts'
import { watchForwarding } from './watch-forwarding.ts'

/** Lets a service join the transactions of its callers. Created by `joining`. */
export class Joining {
  readonly #calls: OpenCalls
  readonly #doors: Doors
  readonly #overdue: OverdueBranches
  readonly #background: Background
  /** Only asked which databases it can end branches in, and for the outcome of calls that use key-value stores. */
  readonly #fleet: RemoteCoordinators | undefined
  readonly #closeTimeoutMs: number
  readonly #clock: Clock
  readonly #releases: ((() => void) | undefined)[]
  #closing: Promise<void> | undefined

  /** @internal See `joining`. */
  constructor(settings: JoiningSettings, given: Partial<ParticipantSeams> = {}) {
    const seams = participantSeams(given)
    const { clock, network } = seams
    const { name, secret: secrets, path, resources, coordinators, cluster, tls, token, logger } = settings
    const shared = { clock, logger, resources, random: () => randomFraction(seams) }
    if (!settings.interceptRejections) stopIntercepting()
    if (cluster !== undefined) {
      const { fleet } = checkFleet({
        coordinators,
        cluster,
        tls,
        token,
        name: name ?? resources[0]!.name,
      } as ConcordatOptions)
      this.#fleet = new RemoteCoordinators({ ...fleet, ...shared, network })
    }
    this.#closeTimeoutMs = settings.closeTimeoutMs
    this.#clock = clock
    this.#calls = new OpenCalls(clock)
    this.#background = new Background(shared)
    this.#overdue = new OverdueBranches({ ...shared, overdueMs: settings.timeoutMaxMs })
    const service: JoinedService = {
      ...shared,
      name: name ?? resources[0]!.name,
      secret: secrets[0]!,
      lockTimeoutMs: settings.lockTimeoutMs,
      background: this.#background,
      fleet: this.#fleet,
      onEnd: (call) => {
        this.#calls.delete(call)
        if (call.ticket.recovery !== undefined && this.#closing === undefined) this.#overdue.start()
      },
    }
    const isClosing = (): boolean => this.#closing !== undefined
    const admission = new CallAdmission({ settings, service, calls: this.#calls, isClosing })
    const endpoints = name === undefined ? undefined : new BranchEndpoints({ ...shared, name, path, secrets })
    this.#doors = { admission, endpoints }
    this.#releases = resources.map((resource) => endpoints && resource.keepSpareSession?.())
    // A simulated process crashes without `close()`, and a subscription would keep it in memory.
    if (given.network === undefined) this.#releases.push(watchForwarding((ticket) => admission.holderOf(ticket)))
    // A fleet reports its branches itself.
    if (endpoints !== undefined) this.#overdue.start()
  }

  /**
   * The transaction of a call, as `transaction()` passes it to its callback; undefined if the call has none. Use it
   * only until the answer begins.
   *
   * @param request what the framework gives to the handler (Express, node:http, Fastify), or its `Request` (Hono:
   * `c.req.raw`)
   */
  transaction(request: object): Transaction | undefined {
    return this.#doors.admission.joinedBy(request)?.tx
  }

  /** For Express (and Connect): `app.use(joining.express())`, before the routes. */
  express(): ExpressMiddleware {
    return (request, response, next) => void joinNode(this.#doors, request, response, next)
  }

  /** For Fastify: `app.register(joining.fastify())`, before the routes. */
  fastify(): FastifyJoining {
    return fastifyJoining(this.#doors)
  }

  /** For Hono: `app.use(joining.hono())`, before the routes. */
  hono(): HonoMiddleware {
    return honoMiddleware(this.#doors)
  }

  /** For `node:http`: `createServer(joining.node((request, response) => …))`. Without a handler it serves only the endpoints. */
  node(handler: JoiningNodeHandler = (_, response) => response.writeHead(404).end()): JoiningNodeHandler {
    return (request, response) => joinNode(this.#doors, request, response, () => handler(request, response))
  }

  /** For every other framework with `Request` and `Response`. */
  fetch(handler: FetchHandler): FetchHandler {
    return fetchJoining(this.#doors, handler)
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
    return runCall(this.#doors.admission, ticket, handler, options)
  }

  /** The number of joined calls that have not responded yet. */
  get openCount(): number {
    return this.#calls.size
  }

  /**
   * Without a fleet: the age of the oldest branch that waits for a caller's decision, as of a look every 15 seconds, or 0. Export it as a
   * metric.
   */
  get oldestInDoubtMs(): number {
    return this.#overdue.oldestMs
  }

  /**
   * Refuses new calls, waits up to `closeTimeoutMs` for the running ones and their hooks, and rolls back the rest. Other replicas or the
   * coordinators end the prepared branches. Your pools stay open, and the endpoints answer as long as they are.
   */
  close(): Promise<void> {
    this.#closing ??= awake(this.#clock, () => this.#close())
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    const dueMs = this.#clock.monotonicMs() + this.#closeTimeoutMs
    const isBusy = (): boolean => this.#calls.size + this.#background.size > 0
    while (isBusy() && this.#clock.monotonicMs() < dueMs) await sleep(this.#clock, CLOSE_POLL_MS)
    for (const joined of this.#calls.all) joined.leave()
    this.#calls.stop()
    this.#overdue.stop()
    this.#background.stop()
    await this.#background.idle(this.#closeTimeoutMs)
    for (const release of this.#releases) release?.()
    await this.#fleet?.close()
  }
}

const CLOSE_POLL_MS = 20

/**
 * Lets a service join the transactions of its callers: the handler of a call with the header `concordat-tx` runs inside
 * the caller's transaction, and its work in these databases commits or aborts with it. The process keeps no state,
 * so any number of replicas may share one address. See docs/guides/services.md.
 *
 * @param seams only for the simulator
 * @throws InvalidOptionsError; with `create`, ResourceMisconfiguredError and ResourceUnavailableError
 * @example
 * import { joining } from 'concordat/joining'
 * import express from 'express'
 *
 * const joins = await joining({ name: 'flights', secret: process.env.CONCORDAT_SECRET, resources: [flights] })
 * const app = express()
 * app.use(joins.express())
 * app.post('/seats/:id', async (request, response) => {
 *   // This query is part of the caller's transaction.
 *   const { rowCount } = await flights.query('update seats set taken = true where id = $1 and not taken', [request.params.id])
 *   // An error status aborts the caller's transaction.
 *   response.sendStatus(rowCount === 1 ? 200 : 409)
 * })
 */
export async function joining(options: JoiningOptions, seams: Partial<ParticipantSeams> = {}): Promise<Joining> {
  const settings = checkJoiningOptions(options)
  if (settings.create) for (const each of settings.resources) assertUsable(each.name, await each.check())
  return new Joining(settings, seams)
}
