import {
  type BranchId,
  type ClusterId,
  type Gid,
  makeGid,
  parseGid,
  type TraceContext,
  type Txid,
} from '../../base/index.ts'
import { type CastVote, type Decision, ESCAPED_VOTE, voteToAbort } from '../index.ts'
import { isVoteProof } from './credentials.ts'
import { type HttpAnswer, HttpCaller, type HttpCallerOptions, HttpStatusError } from './http-caller.ts'
import {
  abortedAnswer,
  BODY_BYTES_MAX,
  committedAnswer,
  contradictionAnswer,
  type DecisionRequest,
  type EndedAnswer,
  type EndedRequest,
  endedAnswer,
  inDoubtAnswer,
  LIST_BYTES_MAX,
  type ListedBranch,
  type PrepareRequest,
  SERVICE_PATHS,
  voteAnswer,
} from './service-protocol.ts'

/** The service's answer to a decision. */
export type DecisionResult =
  | { readonly kind: 'done' }
  /** The branch had already ended against the decision; `none`: no instance of the service has a record of it. */
  | { readonly kind: 'endedOtherwise'; readonly found: 'committed' | 'aborted' | 'none' }

/** A listed branch that may be settled now. See `PreparedBranch`. */
interface DueBranch {
  readonly gid: Gid
  readonly cluster: ClusterId
  readonly txid: Txid
  readonly branch: BranchId
  readonly ageMs: undefined
  readonly isPromised: boolean
  readonly isEarly?: boolean
}

/** One instance of a service: its URL and participant name. */
export interface HttpServiceOptions extends HttpCallerOptions {
  readonly name: string
  readonly clusterId: ClusterId
}

/**
 * The client for one instance of a service with a URL. It throws for everything that is not a valid answer: that is
 * neither a vote nor an acknowledgement, so the coordinator retries.
 */
export class HttpService {
  readonly name: string
  readonly url: string
  readonly #clusterId: ClusterId
  readonly #options: HttpServiceOptions
  readonly #caller: HttpCaller
  /** The gids of the last list that have been seen prepared before they were due. Only an early vote looks so. */
  #early = new Set<string>()

  constructor(options: HttpServiceOptions, caller = new HttpCaller(options)) {
    this.name = options.name
    this.url = options.url
    this.#clusterId = options.clusterId
    this.#options = options
    this.#caller = caller
  }

  /** The same service and connections, for the branches of another cluster. */
  in(clusterId: ClusterId): HttpService {
    return new HttpService({ ...this.#options, clusterId }, this.#caller)
  }

  /** Verifies the proof of this service's vote to commit that an application sent. */
  isVote(gid: Gid, proof: string): boolean {
    return isVoteProof(this.#options.credentials, this.name, gid, proof)
  }

  /** Sends PREPARE. @throws Error if the answer is not a vote */
  async prepare(txid: Txid, branch: BranchId, timeoutMs: number, trace?: TraceContext): Promise<CastVote> {
    const request = { ...this.#request(txid, branch), timeoutMs: Math.ceil(timeoutMs) } satisfies PrepareRequest
    const answer = await this.#post(SERVICE_PATHS.prepare, request, trace)
    const parsed = voteAnswer.safeParse(answer.body)
    if (answer.status !== 200 || !parsed.success) throw new Error(`it answered ${answer.status} without a vote`)
    expectSame(request, parsed.data)
    const { vote, retryable, escaped } = parsed.data
    if (vote !== 'abort') return { vote }
    return escaped === true ? ESCAPED_VOTE : voteToAbort(retryable === true)
  }

  /** Sends the decision. @throws Error if the service does not acknowledge it */
  async decide(txid: Txid, branch: BranchId, decision: Decision, trace?: TraceContext): Promise<DecisionResult> {
    const request = this.#request(txid, branch)
    const answer = await this.#post(SERVICE_PATHS[decision], request, trace)
    if (answer.status === 409) return contradiction(request, answer, decision)
    const parsed = (decision === 'commit' ? committedAnswer : abortedAnswer).safeParse(answer.body)
    if (!parsed.success) throw new Error(`it answered 200 without saying that the branch is ${ENDS[decision]}`)
    expectSame(request, parsed.data)
    return { kind: 'done' }
  }

  /** The branches that may be settled now. @throws Error without a valid list */
  async inDoubt(): Promise<readonly DueBranch[]> {
    const all = await this.list()
    const early = all.filter(({ gid, state, dueInMs }) => state === 'prepared' && (dueInMs > 0 || this.#early.has(gid)))
    this.#early = new Set(early.map(({ gid }) => gid))
    return all.filter(({ dueInMs }) => dueInMs === 0).map((listed) => this.#identify(listed))
  }

  /** All its open branches. @throws Error without a valid list */
  async list(clusters: readonly ClusterId[] = [this.#clusterId]): Promise<readonly ListedBranch[]> {
    const target = `${SERVICE_PATHS.inDoubt}?${clusters.map((cluster) => `cluster=${cluster}`).join('&')}`
    const answer = await this.#caller.ask({ method: 'GET', target, body: '', bytesMax: LIST_BYTES_MAX })
    const parsed = inDoubtAnswer.safeParse(answer.body)
    if (answer.status !== 200) throw new HttpStatusError(answer.status, answer.body)
    if (!parsed.success) throw new Error('it answered 200 without a list')
    return this.#own(parsed.data).branches
  }

  /** @returns undefined if the service has no such endpoint. @throws Error without a valid answer */
  async ended(gids: readonly Gid[], forgetBeforeMs: number): Promise<EndedAnswer | undefined> {
    const request: EndedRequest = { cluster: this.#clusterId, participant: this.name, gids: [...gids], forgetBeforeMs }
    const answer = await this.#post(SERVICE_PATHS.ended, request, undefined).catch((error: unknown) => {
      if (!(error instanceof HttpStatusError && NO_SUCH_ENDPOINT.includes(error.status))) throw error
    })
    if (answer === undefined) return undefined
    const parsed = endedAnswer.safeParse(answer.body)
    if (answer.status !== 200) throw new HttpStatusError(answer.status, answer.body)
    if (!parsed.success) throw new Error('it answered 200 without saying which branches have ended')
    return this.#own(parsed.data)
  }

  close(): void {
    this.#caller.close()
  }

  #own<Answer extends { readonly participant: string }>(answer: Answer): Answer {
    if (answer.participant !== this.name)
      // The status with which a service refuses a request for another one.
      throw Object.assign(new Error(`it answers as ${answer.participant}; correct its URL`), { status: 409 })
    return answer
  }

  #request(txid: Txid, branch: BranchId): DecisionRequest {
    const cluster = this.#clusterId
    return { cluster, participant: this.name, txid, branch, gid: makeGid(cluster, txid, branch) }
  }

  #post(target: string, request: object, trace: TraceContext | undefined): Promise<HttpAnswer> {
    const body = JSON.stringify(request)
    return this.#caller.ask({ method: 'POST', target, body, bytesMax: BODY_BYTES_MAX, trace })
  }

  /** Checks a listed branch. @throws Error if it is inconsistent or belongs to another cluster */
  #identify(listed: ListedBranch): DueBranch {
    const identity = parseGid(listed.gid)
    if (identity?.cluster !== this.#clusterId)
      throw new Error(`it lists ${listed.gid}, which belongs to another cluster`)
    if (identity.txid !== listed.txid || identity.branch !== listed.branch) {
      throw new Error(`it lists ${listed.gid} with another txid or branch`)
    }
    // Without an age, because clocks differ: the resolver counts from the time when it first saw the branch.
    const gid = makeGid(identity.cluster, identity.txid, identity.branch)
    return {
      ...identity,
      gid,
      ageMs: undefined,
      isPromised: listed.state === 'prepared',
      ...(this.#early.has(gid) && { isEarly: true }),
    }
  }
}

/** The fields that identify a branch in an answer. */
type BranchNames = { readonly txid: string; readonly branch: number; readonly gid: string }

const NO_SUCH_ENDPOINT: readonly number[] = [404, 405, 501]
const ENDS = { commit: 'committed', abort: 'aborted' } as const

function contradiction(request: DecisionRequest, { body }: HttpAnswer, decision: Decision): DecisionResult {
  const parsed = contradictionAnswer.safeParse(body)
  const outcome = parsed.data?.outcome
  // An unknown branch contradicts a commit only: after an abort, nothing should be left anyway.
  const isContradiction = outcome === 'unknown' ? decision === 'commit' : outcome !== ENDS[decision]
  if (!parsed.success || outcome === undefined || !isContradiction) {
    throw new HttpStatusError(409, body)
  }
  expectSame(request, parsed.data)
  return { kind: 'endedOtherwise', found: outcome === 'unknown' ? 'none' : outcome }
}

/** Rejects an answer for another branch, for example from a cache or a confused proxy. */
function expectSame(asked: BranchNames, answered: BranchNames): void {
  const isSame = asked.gid === answered.gid && asked.txid === answered.txid && asked.branch === answered.branch
  if (!isSame) throw new Error(`it answered for ${answered.gid} when it was asked about ${asked.gid}`)
}
