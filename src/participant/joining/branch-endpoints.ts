import {
  type Clock,
  type ClusterId,
  type Gid,
  isExecution,
  type Logger,
  parseGid,
  toError,
  txidTimeMs,
} from '../../base/index.ts'
import { isCallerCluster } from '../../client/index.ts'
import { type BranchIdentity, detached, type PreparedBranch, type Resource } from '../../databases/sql/index.ts'
import {
  checkCredentials,
  type DecisionRequest,
  decisionRequest,
  type EndedAnswer,
  type EndedRequest,
  endedRequest,
  LISTED_MAX,
  type OpenBranchesAnswer,
  type ServiceOperation,
} from '../../protocol/http/index.ts'
import type { Decision } from '../../protocol/index.ts'
import {
  errorResponse,
  okResponse,
  operationOf,
  type ServiceRequest,
  type ServiceResponse,
  signedTargetOf,
  unknownPath,
  withBody,
} from '../http/service-messages.ts'

export interface BranchEndpointsParts {
  readonly name: string
  readonly path: string
  readonly secrets: readonly string[]
  readonly resources: readonly Resource<unknown>[]
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * The endpoints through which a caller without a fleet lists and ends the branches that joined calls have prepared. They keep no state, so
 * any replica answers. They touch no other branch, whatever else is prepared on the same server.
 */
export class BranchEndpoints {
  readonly #parts: BranchEndpointsParts

  constructor(parts: BranchEndpointsParts) {
    this.#parts = parts
  }

  /** @param url with or without scheme and host */
  serves(url = ''): boolean {
    const path = url.startsWith('/') ? url : url.slice(url.indexOf('/', url.indexOf('//') + 2))
    return path.startsWith(`${this.#parts.path}/v1/`)
  }

  /** Never rejects. */
  async answer(request: ServiceRequest): Promise<ServiceResponse> {
    const { secrets, clock, logger } = this.#parts
    const target = signedTargetOf(request.url) ?? ''
    const operation = operationOf(request.method, target)
    const signed = { method: request.method, target, body: request.body }
    const failures = secrets.map((secret) =>
      checkCredentials({ secret }, clock.wallMs() / 1_000, signed, request.header),
    )
    if (!failures.includes(undefined)) return errorResponse(401, 'SERVICE_UNAUTHORIZED', failures[0]!)
    try {
      return await detached(() => this.#carryOut(operation, target, request))
    } catch (thrown) {
      const err = toError(thrown)
      logger.warn({ operation, err }, 'a request of a caller could not be carried out')
      return errorResponse(503, 'BRANCH_STILL_WORKING', err.message)
    }
  }

  async #carryOut(operation: ServiceOperation | undefined, target: string, request: ServiceRequest) {
    switch (operation) {
      case 'inDoubt':
        return this.#list(new URL(target, 'http://service').searchParams.getAll('cluster'))
      case 'ended':
        return withBody(endedRequest, request, (body) => this.#misdirected(body) ?? this.#ended(body))
      case 'commit':
      case 'abort':
        return withBody(decisionRequest, request, (body) => this.#misdirected(body) ?? this.#decide(body, operation))
      default:
        return unknownPath(request)
    }
  }

  async #list(clusters: readonly string[]): Promise<ServiceResponse> {
    const own = (await this.#prepared(false)).filter(({ cluster }) => clusters.includes(cluster))
    const oldest = own.toSorted((a, b) => txidTimeMs(a.txid) - txidTimeMs(b.txid)).slice(0, LISTED_MAX)
    const branches = oldest.map(({ txid, branch, gid, ageMs }) => {
      return { txid, branch, gid, ageMs, state: 'prepared', dueInMs: 0 } as const
    })
    return okResponse({ participant: this.#parts.name, branches } satisfies OpenBranchesAnswer)
  }

  async #decide({ txid, branch, gid, cluster }: DecisionRequest, decision: Decision): Promise<ServiceResponse> {
    const names = { txid, branch, gid }
    const identity = parseGid(gid)
    if (identity?.cluster !== cluster || identity.txid !== txid || identity.branch !== branch || !isExecution(branch))
      return errorResponse(400, 'SERVICE_BAD_REQUEST', 'gid: does not match txid and branch, or is of no joined call')
    const result = await (await this.#holderOf(identity))?.inDoubt[decision](identity)
    if (result?.kind === 'busy') return errorResponse(503, 'BRANCH_STILL_WORKING', 'its session is still connected')
    const isCommitted = result?.kind === 'done' ? decision === 'commit' : (await this.#committed([gid as Gid])).size > 0
    if (isCommitted === (decision === 'commit'))
      return okResponse({ ...names, outcome: isCommitted ? 'committed' : 'aborted' })
    // This replica may lead to a standby, or lack the branch's database.
    if (!isCommitted) return errorResponse(404, 'BRANCH_UNKNOWN', 'the branch is neither prepared nor committed here')
    return { status: 409, body: { ...names, code: 'BRANCH_ENDED_OTHERWISE', outcome: 'committed' } }
  }

  /** In this order, because a branch may commit in between, and the horizon rises before its row is deleted. */
  async #ended({ cluster: given, gids: asked, forgetBeforeMs }: EndedRequest): Promise<ServiceResponse> {
    const { name: participant, resources } = this.#parts
    const [cluster, gids] = [given as ClusterId, asked as Gid[]]
    const listed = new Set((await this.#prepared(true)).map(({ gid }) => gid))
    const committed = await this.#committed(gids)
    const missing = gids.filter((gid) => !listed.has(gid) && !committed.has(gid))
    let horizonMs = 0
    for (const { inDoubt } of resources) {
      if (missing.length > 0) {
        await inDoubt.confirmEnded?.(missing.map((gid) => parseGid(gid)!))
        horizonMs = Math.max(horizonMs, (await inDoubt.witnesses?.horizonMs(cluster)) ?? 0)
      }
      if (forgetBeforeMs > 0) await inDoubt.forgetEvidence(cluster, forgetBeforeMs, { needsHorizon: true })
    }
    const lost = missing.filter((gid) => txidTimeMs(parseGid(gid)!.txid) >= horizonMs)
    return okResponse({ participant, prepared: gids.filter((gid) => listed.has(gid)), lost } satisfies EndedAnswer)
  }

  /** Of all callers without a fleet. XA lists those of the whole server, so two databases may list the same one. */
  async #prepared(isDurable: boolean): Promise<readonly PreparedBranch[]> {
    const list = async ({ name, inDoubt }: Resource<unknown>): Promise<readonly PreparedBranch[]> => {
      const branches = await inDoubt.listOnPrimary?.(undefined, { isDurable })
      if (branches === undefined) throw new Error(`"${name}" is a standby, so it may not list every branch`)
      return branches.filter(({ cluster }) => isCallerCluster(cluster))
    }
    const all = (await Promise.all(this.#parts.resources.map(list))).flat()
    return [...new Map(all.map((branch) => [branch.gid, branch])).values()]
  }

  /** @throws the error of a database that may have the branch */
  async #holderOf({ cluster, txid, branch }: BranchIdentity): Promise<Resource<unknown> | undefined> {
    const { resources } = this.#parts
    if (resources.length === 1) return resources[0]
    const searches = resources.map(async (each) => {
      const listed = await each.inDoubt.list(cluster)
      return listed.some((found) => found.txid === txid && found.branch === branch) ? each : undefined
    })
    const hits = searches.map(async (search) => (await search) ?? Promise.reject())
    return Promise.any(hits).catch(() => Promise.all(searches).then(() => undefined))
  }

  async #committed(gids: readonly Gid[]): Promise<ReadonlySet<Gid>> {
    if (gids.length === 0) return new Set()
    return new Set(
      (await Promise.all(this.#parts.resources.map(({ inDoubt }) => inDoubt.witnessed?.(gids) ?? []))).flat(),
    )
  }

  #misdirected({
    cluster,
    participant,
  }: Pick<DecisionRequest, 'cluster' | 'participant'>): ServiceResponse | undefined {
    const { name } = this.#parts
    if (participant === name && isCallerCluster(cluster)) return undefined
    const message = `the request is for ${participant} of cluster ${cluster}, but this is ${name}, which joins callers`
    return errorResponse(409, 'BRANCH_WRONG_TICKET', message)
  }
}
