import { type Clock, ConcordatError, systemClock, type Txid, toError } from '../base/index.ts'
import type { MembersView } from '../replica/index.ts'
import {
  type Connection,
  dial,
  HandshakeRejectedError,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type ServerMessage,
  type TlsOptions,
  tcpNetwork,
} from '../transport/index.ts'
import type { Decision, Knowledge, TransactionView } from '../txn/index.ts'
import { parseAddress } from './address.ts'
import type { ApprovalsAnswer } from './approvals.ts'
import type { GuardAnswer } from './guard-handler.ts'
import type { InDoubtAnswer } from './in-doubt-view.ts'
import type { TransferAnswer } from './members-handler.ts'
import type { ForceAnswer, SettleAnswer, SettlementsAnswer } from './settle-view.ts'
import type { NodeStatus } from './status.ts'

/** No coordinator answered an operator's question. */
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

  constructor({ code, message, retryable, leader }: RefusalMessage) {
    super(message)
    this.refusal = code
    this.retryable = retryable
    this.leader = leader?.address
  }
}

/** How to connect to a coordinator. */
export interface AskOptions {
  readonly timeoutMs: number
  readonly tls?: TlsOptions
  /** An access token; see `access` in the configuration. */
  readonly token?: string
  /** Only for a coordinator's gateway: the operator whose order it passes on. */
  readonly onBehalfOf?: { readonly name: string; readonly address: string }
  readonly clock?: Clock
}

/** The requests that only the leader answers, each with the type of its answer. */
export interface LeaderQuestions {
  outcome: {
    readonly question: {
      readonly method: 'outcome'
      readonly txid: Txid
      readonly cluster: string | undefined
      readonly settle: boolean
    }
    readonly answer: Knowledge
  }
  list: {
    readonly question: { readonly method: 'list'; readonly state: string; readonly limit: number }
    readonly answer: readonly TransactionView[]
  }
  'in-doubt': {
    readonly question: { readonly method: 'in-doubt'; readonly limit: number; readonly waitMs: number }
    readonly answer: InDoubtAnswer
  }
  'members.list': { readonly question: { readonly method: 'members.list' }; readonly answer: MembersView }
  'members.add': {
    readonly question: { readonly method: 'members.add'; readonly node: number; readonly address: string } & ForceOption
    readonly answer: MembersView
  }
  'members.promote': {
    readonly question: {
      readonly method: 'members.promote'
      readonly node: number
      readonly replaces: number | undefined
    } & ForceOption
    readonly answer: MembersView
  }
  'members.demote': {
    readonly question: { readonly method: 'members.demote'; readonly node: number } & ForceOption
    readonly answer: MembersView
  }
  'members.remove': {
    readonly question: { readonly method: 'members.remove'; readonly node: number } & ForceOption
    readonly answer: MembersView
  }
  guard: { readonly question: { readonly method: 'guard' }; readonly answer: GuardAnswer }
  'guard.lift': {
    readonly question: { readonly method: 'guard.lift'; readonly reason: string }
    readonly answer: GuardAnswer
  }
  settle: {
    readonly question: {
      readonly method: 'settle'
      readonly txid: Txid
      readonly cluster: string | undefined
      readonly waitMs: number
    }
    readonly answer: SettleAnswer
  }
  'settle.force': {
    readonly question: {
      readonly method: 'settle.force'
      readonly txid: Txid
      readonly branch: number
      readonly action: Decision
      readonly mean: 'asDecided' | 'againstDecision' | 'withoutDecision'
      readonly by: string
      readonly reason: string
      readonly waitMs: number
    } & AloneOption
    readonly answer: ForceAnswer
  }
  'settle.acknowledge': {
    readonly question: {
      readonly method: 'settle.acknowledge'
      readonly txid: Txid
      readonly by: string
      readonly reason: string
    }
    readonly answer: SettlementsAnswer
  }
  'settle.list': {
    readonly question: { readonly method: 'settle.list'; readonly limit: number }
    readonly answer: SettlementsAnswer
  }
  approvals: { readonly question: { readonly method: 'approvals' }; readonly answer: ApprovalsAnswer }
  approve: {
    readonly question: { readonly method: 'approve'; readonly code: string }
    readonly answer: ForceAnswer | MembersView
  }
  transfer: {
    readonly question: { readonly method: 'transfer'; readonly node: number | undefined }
    readonly answer: TransferAnswer
  }
}

interface AloneOption {
  /** With the key of a coordinator: no second person is there. */
  readonly alone?: true | undefined
}

interface ForceOption extends AloneOption {
  /** Skips the safeguards; the reason is stored in the replicated log. */
  readonly force: { readonly reason: string } | undefined
}

export type LeaderQuestionName = keyof LeaderQuestions

/** One coordinator's own view. @throws CoordinatorUnreachableError, AdminRefusedError */
export async function askStatus(address: string, options: AskOptions): Promise<NodeStatus> {
  return (await ask(address, 'status', {}, options)) as NodeStatus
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
 * Asks one coordinator after the other until the leader answers, and follows their hints to the leader.
 *
 * @throws CoordinatorUnreachableError if no leader answers, AdminRefusedError if the leader refuses
 */
export async function askLeader<M extends LeaderQuestionName>(
  addresses: readonly string[],
  question: LeaderQuestions[M]['question'] & { readonly method: M },
  options: AskOptions,
): Promise<LeaderQuestions[M]['answer']> {
  const { method, ...parameters } = question
  const failures: string[] = []
  let denial: HandshakeRejectedError | undefined
  // A Set keeps the order, and iteration includes addresses added during the loop.
  const candidates = new Set(addresses)
  for (const address of candidates) {
    try {
      return (await ask(address, method, parameters, options)) as LeaderQuestions[M]['answer']
    } catch (error) {
      if (error instanceof AdminRefusedError && error.refusal !== 'NOT_LEADER') throw error
      if (error instanceof AdminRefusedError && error.leader !== undefined) candidates.add(error.leader)
      const { message, cause } = toError(error)
      if (cause instanceof HandshakeRejectedError && cause.peerCode === 'ACCESS_DENIED') denial = cause
      failures.push(message.startsWith(address) ? message : `${address}: ${message}`)
    }
  }
  // The caller's credentials are wrong, so advice about the majority would mislead.
  if (denial !== undefined) throw new CoordinatorUnreachableError(denial.message, { cause: denial })
  throw new CoordinatorUnreachableError(
    `no leader answered. Check that a majority of the coordinators runs, and give the addresses of all of them:\n  ${failures.join('\n  ')}`,
  )
}

async function ask(address: string, method: string, parameters: object, options: AskOptions): Promise<unknown> {
  const clock = options.clock ?? systemClock
  const connection = await connect(address, options, clock)
  try {
    const { onBehalfOf } = options
    const question = onBehalfOf === undefined ? parameters : { ...parameters, onBehalfOf }
    return await answerOf(connection, method, question, options.timeoutMs, clock)
  } finally {
    connection.close('the question is answered')
  }
}

/** Opens a connection for answerOf(). @throws CoordinatorUnreachableError */
export async function connect(address: string, options: AskOptions, clock: Clock): Promise<Connection> {
  try {
    return await dial({
      network: tcpNetwork(options.tls),
      ...parseAddress(address),
      clock,
      limits: { connectTimeoutMs: options.timeoutMs, handshakeTimeoutMs: options.timeoutMs },
      hello: {
        kind: 'hello',
        protocolMajor: PROTOCOL_MAJOR,
        protocolMinor: PROTOCOL_MINOR,
        role: 'client',
        clusterId: undefined,
        node: undefined,
        name: 'concordat-cli',
        ...(options.token !== undefined && { token: options.token }),
      },
    })
  } catch (cause) {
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
  return new Promise((resolve, reject) => {
    const timer = clock.after(timeoutMs, () =>
      reject(new CoordinatorUnreachableError(`${connection.remoteAddress} did not answer within ${timeoutMs} ms`)),
    )
    const settle = (finish: () => void): void => {
      clock.cancel(timer)
      finish()
    }
    connection.onClose = (cause) =>
      settle(() =>
        reject(
          new CoordinatorUnreachableError(`${connection.remoteAddress} closed the connection (${cause.message})`, {
            cause,
          }),
        ),
      )
    connection.onMessage = (message) => {
      const answer = message as ServerMessage
      if (answer.kind === 'adminResult') settle(() => resolve(JSON.parse(answer.json)))
      if (answer.kind === 'refused') settle(() => reject(new AdminRefusedError(answer)))
    }
    connection.send({ kind: 'admin', requestId: 1, method, json: JSON.stringify(parameters) })
  })
}
