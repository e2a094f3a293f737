import { awake, InvalidOptionsError, option } from '../../base/index.ts'
import type { ServiceCredentials } from '../../protocol/http/index.ts'
import { type BranchTicket, parseBranchTicket } from '../../protocol/index.ts'
import { participantSeams } from '../seams.ts'
import { INSTANCE_OPTIONS, type InstanceOptions, type InstanceSeams } from '../service/instance-options.ts'
import { type OpenedInstance, openInstance, ServiceInstance } from '../service/service-instance.ts'
import {
  type ExpressHandler,
  expressHandler,
  type FastifyInstance,
  fastifyPlugin,
  type HonoContext,
  honoHandler,
  type NodeHandler,
  nodeHandler,
} from './frameworks.ts'
import type { ServiceRequest, ServiceResponse } from './service-messages.ts'
import { ServiceRequestHandler } from './service-request-handler.ts'

/** Options of a service that the coordinators call at its URL. */
export interface HttpParticipantOptions<Sql = undefined> extends InstanceOptions<Sql> {
  /**
   * How the coordinators prove their identity: `{ secret }` signs each request, `{ token }` is a bearer token. Use the
   * same value as in their configuration, with at least 16 characters. With `'none'`, the service answers only
   * coordinators that call it directly on loopback.
   */
  readonly credentials: ServiceCredentials
}

const checkOptions = option.object({
  ...INSTANCE_OPTIONS,
  credentials: checkCredentials,
} satisfies option.ChecksOf<HttpParticipantOptions>)

const CREDENTIAL_CHARACTERS_MIN = 16

/** One instance of a service that the coordinators call. Created by `httpParticipant`. */
export class HttpParticipant<Sql = undefined> extends ServiceInstance<Sql> {
  readonly #handler: ServiceRequestHandler

  /** @internal See `httpParticipant`. */
  constructor(opened: OpenedInstance, handler: ServiceRequestHandler) {
    super(opened, handler)
    this.#handler = handler
    void opened.failed.then(() => handler.refuse())
  }

  /**
   * Votes for a branch after its last call, and resolves to headers for the answer to that call. If the application
   * passes them to `branch.answered`, the coordinators need not ask for the vote. The branch accepts no more calls.
   *
   * Returns no headers without a vote to commit, and with a journal in a database, where other instances could mistake
   * the branch for one left behind. Then the coordinators ask for the vote; they also ask if the service has several
   * URLs.
   *
   * @example
   * import type { ServerResponse } from 'node:http'
   * import type { HttpParticipant } from 'concordat/http'
   * import { reserve } from './payments.js'
   *
   * async function charge(payments: HttpParticipant, ticket: string, response: ServerResponse): Promise<void> {
   *   await payments.work(ticket, ({ gid }) => reserve(gid))
   *   response.writeHead(200, await payments.vote(ticket)).end()
   * }
   */
  async vote(ticket: string | BranchTicket): Promise<Record<string, string>> {
    return this.#handler.voteEarly(typeof ticket === 'string' ? parseBranchTicket(ticket) : ticket)
  }

  /** Answers one request of the coordinators. Never rejects. @internal */
  answer(request: ServiceRequest): Promise<ServiceResponse> {
    return this.#handler.answer(request)
  }

  /** For `node:http`: `createServer(payments.node())`, behind any path. */
  node(): NodeHandler {
    return nodeHandler(this.#handler)
  }

  /** For Express, before any middleware that reads bodies: `app.use('/concordat', payments.express())`. */
  express(): ExpressHandler {
    return expressHandler(this.#handler)
  }

  /** For Fastify: `app.register(payments.fastify(), { prefix: '/concordat' })`. */
  fastify(): (instance: FastifyInstance) => Promise<void> {
    return fastifyPlugin(this.#handler)
  }

  /** For Hono: `app.all('/concordat/*', payments.hono())`. */
  hono(): (context: HonoContext) => Promise<Response> {
    return honoHandler(this.#handler)
  }
}

/**
 * Makes a service take part in transactions. The coordinators call it at the URL in their configuration; it opens no
 * connections to them. docs/guides/services.md lists the rules for the handlers.
 *
 * @param seams only for the simulator
 * @throws InvalidOptionsError; WalLockedError while another process uses the journal; WalIdentityError if it belongs to
 * another cluster; JournalUnusableError if its tables are missing; other errors of the journal
 * @example
 * import { httpParticipant } from 'concordat/http'
 * import express from 'express'
 * import { book, release, reserve } from './payments.js'
 *
 * const payments = await httpParticipant({
 *   name: 'payments',
 *   cluster: 'trips',
 *   journal: './payments-journal',
 *   credentials: { secret: process.env.CONCORDAT_SECRET! },
 *   prepare: ({ gid }) => reserve(gid),
 *   commit: ({ gid }) => book(gid),
 *   abort: ({ gid }) => release(gid),
 * })
 * const app = express()
 * app.use('/concordat', payments.express())
 */
export function httpParticipant<Sql = undefined>(
  options: HttpParticipantOptions<Sql>,
  seams: Partial<InstanceSeams> = {},
): Promise<HttpParticipant<Sql>> {
  return awake(seams.clock, async () => {
    const checked = checkOptions(options)
    const opened = await openInstance(options, checked, true, participantSeams(seams))
    return new HttpParticipant<Sql>(opened, new ServiceRequestHandler(opened.manager, checked.credentials))
  })
}

function checkCredentials(given: unknown): ServiceCredentials {
  if (given === 'none') return given
  const { secret, token, ...rest } = (given ?? {}) as { readonly secret?: unknown; readonly token?: unknown }
  const [text, ...more] = [secret, token].filter((each) => each !== undefined)
  const isOne = more.length === 0 && Object.keys(rest).length === 0
  if (isOne && typeof text === 'string' && text.length >= CREDENTIAL_CHARACTERS_MIN) return given as ServiceCredentials
  const rule = `{ secret } or { token } of at least ${CREDENTIAL_CHARACTERS_MIN} characters, or 'none'`
  // The message does not repeat the value, because it may be a secret with a typo.
  throw new InvalidOptionsError('credentials', rule, 'something else')
}
