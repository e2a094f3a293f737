import type * as z from 'zod'
import { parseTraceContext, parseTxid, slotOf, type TraceContext } from '../../base/index.ts'
import {
  checkCredentials,
  type DecisionRequest,
  decisionRequest,
  LISTED_MAX,
  type ListedBranch,
  type OpenBranchesAnswer,
  prepareRequest,
  type ServiceCredentials,
  type ServiceOperation,
  voteProof,
} from '../../protocol/http/index.ts'
import {
  type BranchTicket,
  type CastVote,
  type Decision,
  ESCAPED,
  formatVote,
  RETRYABLE,
  VOTE_HEADER,
} from '../../protocol/index.ts'
import { type BranchKey, branchKey } from '../endpoint/branch-key.ts'
import { ENDPOINT_DEFAULTS } from '../endpoint/options.ts'
import { type DecisionAnswer, ParticipantEndpoint } from '../endpoint/participant-endpoint.ts'
import type { OnResult } from '../endpoint/single-flight.ts'
import type { BranchManager } from '../service/branch-manager.ts'
import type { OpenBranch } from '../service/branch-table.ts'
import type { BranchManagerParts } from '../service/options.ts'
import {
  errorResponse,
  isLocal,
  okResponse,
  operationOf,
  type ServiceRequest,
  type ServiceResponse,
  signedTargetOf,
  unknownPath,
  withBody,
} from './service-messages.ts'

/** Below the coordinators' timeout of 5 s, so that they get the answer "not yet" instead of none. */
const WAIT_MS = 4_000
const LOCAL_ONLY =
  "with credentials 'none', this service answers only on loopback; give it and the coordinators a secret"

/**
 * A participant's endpoint behind HTTP. Votes and acknowledgements are sent only after the manager has them on disk.
 * Until then the answer is 503, which is neither.
 */
export class ServiceRequestHandler {
  readonly #parts: BranchManagerParts & { readonly manager: BranchManager; readonly credentials: ServiceCredentials }
  readonly #endpoint: ParticipantEndpoint
  #isRefusing = false

  constructor(manager: BranchManager, credentials: ServiceCredentials) {
    this.#parts = { ...manager.parts, manager, credentials }
    this.#endpoint = new ParticipantEndpoint({ ...manager.parts, participant: manager, options: ENDPOINT_DEFAULTS })
  }

  /** Votes before the coordinators ask, and returns the header that proves it. No headers without a vote to commit. */
  async voteEarly({ txid, branch, timeoutMs, forbidsEarlyVote }: BranchTicket): Promise<Record<string, string>> {
    const { manager, clusterId, credentials, name } = this.#parts
    const key = branchKey(clusterId, txid, branch)
    const open = manager.table.open(key.gid)
    if (this.#isRefusing || open === undefined || manager.parts.journal.isShared || forbidsEarlyVote === true) return {}
    open.isEarly ||= !open.isAsked
    const isPromised = (await this.#vote(key, timeoutMs))?.vote === 'commit'
    return isPromised ? { [VOTE_HEADER]: formatVote(key.gid, voteProof(credentials, name, key.gid)) } : {}
  }

  /** Answers every new request with 503. */
  refuse(): void {
    this.#isRefusing = true
  }

  /** Refuses new requests, and waits for those in progress. */
  close(): Promise<void> {
    this.refuse()
    return this.#endpoint.drain()
  }

  /** Never rejects. */
  async answer(request: ServiceRequest): Promise<ServiceResponse> {
    const { credentials, clock } = this.#parts
    const target = signedTargetOf(request.url)
    const operation = target === undefined ? undefined : operationOf(request.method, target)
    if (target === undefined || operation === undefined || operation === 'ended') return unknownPath(request)
    if (credentials === 'none' && !isLocal(request)) return errorResponse(401, 'SERVICE_UNAUTHORIZED', LOCAL_ONLY)
    const signed = { method: request.method, target, body: request.body }
    const failure = checkCredentials(credentials, clock.wallMs() / 1_000, signed, request.header)
    if (failure !== undefined) return errorResponse(401, 'SERVICE_UNAUTHORIZED', failure)
    if (this.#isRefusing)
      return errorResponse(503, 'PARTICIPANT_BUSY', 'this instance is closing, or has lost its journal')
    return this.#carryOut(operation, target, request)
  }

  async #carryOut(
    operation: Exclude<ServiceOperation, 'ended'>,
    target: string,
    request: ServiceRequest,
  ): Promise<ServiceResponse> {
    const { header } = request
    const trace = parseTraceContext(header('traceparent'), header('tracestate'))
    switch (operation) {
      case 'inDoubt':
        return this.#list(new URL(target, 'http://service').searchParams.get('cluster') ?? '')
      case 'prepare':
        return this.#checked(prepareRequest, request, (key, { timeoutMs }) => this.#prepare(key, timeoutMs, trace))
      default:
        return this.#checked(decisionRequest, request, (key) => this.#decide(key, operation, trace))
    }
  }

  #checked<Body extends DecisionRequest>(
    schema: z.ZodType<Body>,
    request: ServiceRequest,
    work: (key: BranchKey, body: Body) => Promise<ServiceResponse>,
  ): Promise<ServiceResponse> {
    return withBody(schema, request, (body) => {
      const { cluster, participant, txid, branch, gid } = body
      const { name, clusterId } = this.#parts
      if (cluster !== clusterId || participant !== name) return this.#wrong(participant, cluster)
      const key = branchKey(clusterId, parseTxid(txid), slotOf(branch))
      if (key.gid !== gid) return errorResponse(400, 'SERVICE_BAD_REQUEST', 'gid: does not match txid and branch')
      return work(key, body)
    })
  }

  async #prepare(key: BranchKey, timeoutMs: number, trace?: TraceContext): Promise<ServiceResponse> {
    const { manager } = this.#parts
    if (!manager.mayVote(key.gid)) {
      return errorResponse(404, 'BRANCH_UNKNOWN', 'this instance does not have the branch; another one may')
    }
    const open = manager.table.open(key.gid)
    if (open !== undefined) open.isEarly = false
    const cast = await this.#vote(key, timeoutMs, trace)
    if (cast === undefined) return stillWorking('the vote')
    const { vote, evidence } = cast
    return okResponse({
      ...key,
      vote,
      ...(evidence === RETRYABLE && { retryable: true }),
      ...(evidence === ESCAPED && { escaped: true }),
    })
  }

  #vote(key: BranchKey, timeoutMs: number, trace?: TraceContext): Promise<CastVote | undefined> {
    return this.#replyOf<CastVote>(key, (asker, reply) => this.#endpoint.prepare(key, timeoutMs, asker, reply, trace))
  }

  async #decide(key: BranchKey, decision: Decision, trace?: TraceContext): Promise<ServiceResponse> {
    const answer = await this.#replyOf<DecisionAnswer>(key, (asker, reply) =>
      this.#endpoint.decide(key, decision, asker, reply, false, trace),
    )
    if (answer === undefined) return stillWorking(`the ${decision}`)
    if (answer === 'done') return okResponse({ ...key, outcome: OUTCOMES[decision] })
    const [outcome, message] =
      answer === 'none'
        ? ['unknown', 'the service has no record of the branch']
        : [answer, `the branch was already ${answer}; nothing was changed`]
    return { status: 409, body: { code: 'BRANCH_ENDED_OTHERWISE', message, ...key, outcome } }
  }

  /** Undefined if there is no reply in time. */
  #replyOf<T>(key: BranchKey, ask: (asker: object, reply: OnResult<T>) => void): Promise<T | undefined> {
    const { clock } = this.#parts
    return new Promise((resolve) => {
      const asker = {}
      const timer = clock.after(WAIT_MS, () => {
        this.#endpoint.withdraw(key, asker)
        resolve(undefined)
      })
      ask(asker, (result) => {
        clock.cancel(timer)
        resolve(result)
      })
    })
  }

  #list(cluster: string): ServiceResponse {
    const { name, clusterId, manager, clock } = this.#parts
    if (cluster !== clusterId) return this.#wrong(name, cluster)
    const nowMs = clock.monotonicMs()
    const branches = [...manager.table.all()]
      // Branches that are ending already have their decision.
      .filter(({ phase }) => phase !== 'ending')
      .map((open) => listed(open, nowMs))
      .sort((one, other) => one.dueInMs - other.dueInMs)
      .slice(0, LISTED_MAX)
    return okResponse({ participant: name, branches } satisfies OpenBranchesAnswer)
  }

  #wrong(participant: string, cluster: string): ServiceResponse {
    const { name, clusterId } = this.#parts
    const message = `the request is for ${participant} of cluster ${cluster}, but this is ${name} of ${clusterId}`
    return errorResponse(409, 'BRANCH_WRONG_TICKET', message)
  }
}

const OUTCOMES = { commit: 'committed', abort: 'aborted' } as const satisfies Record<Decision, string>

function listed({ key, phase, vote, dueMs, isEarly }: OpenBranch, nowMs: number): ListedBranch {
  const dueInMs = Math.max(0, Math.ceil(dueMs - nowMs))
  if (phase !== 'voted') return { ...key, state: 'joined', dueInMs }
  // Coordinators abort due branches of unknown transactions. After an early vote, the commit request may still come.
  return { ...key, state: vote === 'abort' ? 'refused' : 'prepared', dueInMs: isEarly ? dueInMs : 0 }
}

function stillWorking(what: string): ServiceResponse {
  return errorResponse(503, 'BRANCH_STILL_WORKING', `${what} is not finished yet; repeat the request`)
}
