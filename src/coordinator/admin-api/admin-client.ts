import { type Clock, ConcordatError, systemClock, toError, withinTime } from '../../base/index.ts'
import type { MembersView } from '../../consensus/decision-log/index.ts'
import {
  type Connection,
  dial,
  helloOf,
  isAccessDenied,
  parseEndpoint,
  type ServerMessage,
  type TlsOptions,
  tcpNetwork,
} from '../../protocol/wire/index.ts'
import type { Credentials } from '../access/index.ts'
import type { RecentAnswer, RecentKind } from './activity.ts'
import type { InDoubtAnswer } from './in-doubt.ts'
import type { LeaderQuestionName, LeaderQuestions } from './methods.ts'
import type { NodeStatus } from './status.ts'

/** No coordinator answered an admin request. */
export class CoordinatorUnreachableError extends ConcordatError {
  readonly code = 'COORDINATOR_UNREACHABLE'
  override readonly retryable = true
}

type RefusalMessage = Pick<Extract<ServerMessage, { kind: 'refused' }>, 'code' | 'message' | 'retryable' | 'leader'>

/** A coordinator refused a request; `refusal` is the coordinator's error code. */
export class AdminRefusedError extends ConcordatError {
  readonly code = 'ADMIN_REFUSED'
  override readonly retryable: boolean
  readonly refusal: string
  /** The leader's address, if the coordinator that refused knows it. */
  readonly leader: string | undefined

  constructor({ code, message, retryable, leader }: RefusalMessage, options?: ErrorOptions) {
    super(message, options)
    this.refusal = code
    this.retryable = retryable
    this.leader = leader?.address
  }
}

/** The client name of a console. It prepares no branches, so the end of its connections starts no scan. */
export const CONSOLE_CLIENT = 'concordat-console'

/** How to connect to a coordinator. */
export interface AskOptions {
  readonly timeoutMs: number
  readonly tls?: TlsOptions | undefined
  /** An access token; see `access` in the configuration. */
  readonly token?: string | undefined
  /** Only for a coordinator's gateway: the operator whose request it forwards. */
  readonly onBehalfOf?: { readonly name: string; readonly address: string; readonly credentials: Credentials }
  readonly name?: typeof CONSOLE_CLIENT
  readonly clock?: Clock
}

/**
 * Fetches one coordinator's status.
 *
 * @param historyAfterMs also requests its history after this time
 * @throws CoordinatorUnreachableError, AdminRefusedError
 */
export async function askStatus(address: string, options: AskOptions, historyAfterMs?: number): Promise<NodeStatus> {
  return (await ask(address, 'status', { historyAfterMs }, options)) as NodeStatus
}

/**
 * The transactions that one coordinator remembers. Ask only a coordinator whose status has a history.
 * @throws CoordinatorUnreachableError, AdminRefusedError
 */
export async function askRecent(
  address: string,
  question: {
    readonly kind: RecentKind
    readonly reason?: string | undefined
    readonly participant?: string | undefined
  },
  options: AskOptions,
): Promise<RecentAnswer> {
  return (await ask(address, 'recent', question, options)) as RecentAnswer
}

/** One coordinator's list of the members. @throws CoordinatorUnreachableError, AdminRefusedError */
export async function askOwnMembers(address: string, options: AskOptions): Promise<MembersView> {
  return (await ask(address, 'members.list', { own: true }, options)) as MembersView
}

/**
 * The branches in doubt as one coordinator sees them, leader or not.
 * @throws CoordinatorUnreachableError, AdminRefusedError
 */
export async function askOwnInDoubt(
  address: string,
  question: { readonly limit: number; readonly waitMs: number },
  options: AskOptions,
): Promise<InDoubtAnswer> {
  return (await ask(address, 'in-doubt', { ...question, own: true }, options)) as InDoubtAnswer
}

/**
 * Tries the coordinators in turn, and follows their leader hints, until the leader answers.
 *
 * @throws CoordinatorUnreachableError if no leader answers; if another coordinator did, its refusal is the `cause`.
 * AdminRefusedError if the leader refuses
 */
export async function askLeader<M extends LeaderQuestionName>(
  addresses: readonly string[],
  question: LeaderQuestions[M]['question'] & { readonly method: M },
  options: AskOptions,
): Promise<LeaderQuestions[M]['answer']> {
  const { method, ...parameters }: { readonly method: M } = question
  const failures: string[] = []
  let denial: Error | undefined
  let notLeader: AdminRefusedError | undefined
  // A Set keeps the order, and iteration includes addresses added during the loop.
  const candidates = new Set(addresses)
  for (const address of candidates) {
    try {
      return (await ask(address, method, parameters, options)) as LeaderQuestions[M]['answer']
    } catch (error) {
      const { message, cause } = toError(error)
      // The access rules of this coordinator may be outdated, so the others are asked too.
      if (isAccessDenied(cause)) denial = toError(error)
      else if (error instanceof AdminRefusedError && error.refusal !== 'NOT_LEADER') throw error
      else if (error instanceof AdminRefusedError) notLeader = error
      if (error instanceof AdminRefusedError && error.leader !== undefined) candidates.add(error.leader)
      failures.push(message.startsWith(address) ? message : `${address}: ${message}`)
    }
  }
  // The caller's credentials are wrong, so advice about the majority would mislead.
  if (denial !== undefined) throw denial
  throw new CoordinatorUnreachableError(
    `no leader answered. Check that a majority of the coordinators runs, and give the addresses of all of them:\n  ${failures.join('\n  ')}`,
    notLeader && { cause: notLeader },
  )
}

async function ask(address: string, method: string, parameters: object, options: AskOptions): Promise<unknown> {
  const clock = options.clock ?? systemClock
  const connection = await connect(address, options, clock)
  try {
    const { onBehalfOf } = options
    return await answerOf(connection, method, { ...parameters, onBehalfOf }, options.timeoutMs, clock)
  } finally {
    connection.close('the request is answered')
  }
}

/** Opens a connection for answerOf(). @throws CoordinatorUnreachableError, AdminRefusedError */
export async function connect(address: string, options: AskOptions, clock: Clock): Promise<Connection> {
  try {
    return await dial({
      network: tcpNetwork(options.tls),
      ...parseEndpoint(address),
      clock,
      limits: { connectTimeoutMs: options.timeoutMs, handshakeTimeoutMs: options.timeoutMs },
      hello: helloOf({ role: 'client', name: options.name ?? 'concordat-cli', token: options.token }),
    })
  } catch (cause) {
    if (isAccessDenied(cause)) {
      const message = `${address}: ${cause.message}`
      throw new AdminRefusedError({ code: cause.peerCode, message, retryable: false, leader: undefined }, { cause })
    }
    throw new CoordinatorUnreachableError(`${address} does not answer (${toError(cause).message})`, { cause })
  }
}

/**
 * Sends one request on a connection; only one may be open at a time.
 * @throws CoordinatorUnreachableError, AdminRefusedError
 */
export function answerOf(
  connection: Connection,
  method: string,
  parameters: object,
  timeoutMs: number,
  clock: Clock,
): Promise<unknown> {
  const { remoteAddress } = connection
  const answer = new Promise((resolve, reject) => {
    connection.onClose = (cause) =>
      reject(new CoordinatorUnreachableError(`${remoteAddress} closed the connection (${cause.message})`, { cause }))
    connection.onMessage = (message) => {
      if (message.kind === 'adminResult') resolve(JSON.parse(message.json))
      if (message.kind === 'refused') reject(new AdminRefusedError(message))
    }
    connection.send({ kind: 'admin', requestId: 1, method, json: JSON.stringify(parameters) })
  })
  const timedOut = () => new CoordinatorUnreachableError(`${remoteAddress} did not answer within ${timeoutMs} ms`)
  return withinTime(clock, timeoutMs, answer, timedOut)
}
