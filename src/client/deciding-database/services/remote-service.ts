import {
  type Clock,
  type ClusterId,
  type ConcordatError,
  type Gid,
  makeGid,
  toError,
  txidTimeMs,
  waitAtMost,
} from '../../../base/index.ts'
import {
  type BranchIdentity,
  detached,
  ResourceMisconfiguredError,
  ResourceUnavailableError,
} from '../../../databases/sql/index.ts'
import type { HttpService, ListedBranch, ServiceCredentials } from '../../../protocol/http/index.ts'
import { type CastVote, type Decision, SERVICE_ASKED_MAX } from '../../../protocol/index.ts'
import type { Finished } from '../../branches/database-branch.ts'
import { DECIDING_CLUSTER } from '../clusters.ts'

export interface ServiceSettings {
  readonly name: string
  readonly url: string
  readonly credentials: ServiceCredentials
  readonly ca: string | undefined
  /** For each request. Default 5,000. */
  readonly timeoutMs?: number
}

/** Of some committed branches, those that have not committed in their service. */
export interface Unconfirmed {
  readonly prepared: readonly string[]
  readonly lost: readonly string[]
}

const REQUEST_MS_MAX = 5_000
const IDLE_CONNECTIONS_MAX = 64
/** How long a call waits for the first answer of a service's endpoints. */
const PROBE_MS_MAX = 2_000
/** For this long the contract makes a service remember a finished branch. */
const REMEMBERED_MS = 86_400_000
/** The statuses that show a wrong URL or wrong credentials. */
const MISCONFIGURED: readonly unknown[] = [401, 403, 404, 409]

/** A service as a remote database: it lists its prepared branches, and ends one. Methods throw the errors of a database. */
export class RemoteService {
  readonly name: string
  readonly kind = 'service'
  /** Whether its endpoints have ever listed its branches. Until then, nothing shows that this process could end one. */
  hasAnswered = false
  /** Why they have not. */
  failure: ConcordatError | undefined
  readonly #settings: ServiceSettings
  readonly #clock: Clock
  #client: Promise<HttpService> | undefined
  #probe: Promise<unknown> | undefined
  #isSilent = false

  constructor(settings: ServiceSettings, clock: Clock) {
    this.name = settings.name
    this.#settings = settings
    this.#clock = clock
  }

  /** Asks a service that has never answered. One that has let a question time out delays no further call. Never rejects. */
  async probe(clusters: readonly ClusterId[]): Promise<void> {
    this.#probe ??= this.list(clusters)
      .catch(() => [])
      .finally(() => (this.#probe = undefined))
    this.#isSilent ||= (await waitAtMost(this.#clock, PROBE_MS_MAX, this.#probe)) === undefined
  }

  /** May be cut off, so it does not prove that a branch has ended. */
  async list(clusters: readonly ClusterId[]): Promise<readonly ListedBranch[]> {
    try {
      const branches = await this.#ask(DECIDING_CLUSTER, (client) => client.list(clusters))
      this.hasAnswered = true
      this.failure = undefined
      return branches
    } catch (error) {
      if (!this.hasAnswered) this.failure = error as ConcordatError
      throw error
    }
  }

  /** @param proof of a vote that came with the response to a call */
  vote({ cluster, txid, branch }: BranchIdentity, proof: string | undefined, timeoutMs: number): Promise<CastVote> {
    return this.#ask(cluster, async (client) =>
      proof !== undefined && client.isVote(makeGid(cluster, txid, branch), proof)
        ? { vote: 'commit' }
        : client.prepare(txid, branch, timeoutMs),
    )
  }

  async decide({ cluster, txid, branch }: BranchIdentity, decision: Decision): Promise<Finished> {
    const result = await this.#ask(cluster, (client) => client.decide(txid, branch, decision))
    return result.kind === 'done' ? result : { kind: 'unproven', found: result.found }
  }

  /**
   * @param branches of committed transactions, in one cluster
   * @param forgetBeforeMs lets the service delete the evidence of earlier txids
   */
  async confirm(branches: readonly BranchIdentity[], forgetBeforeMs = 0): Promise<Unconfirmed> {
    const unconfirmed = { prepared: [] as string[], lost: [] as string[] }
    for (let at = 0; at < branches.length; at += SERVICE_ASKED_MAX) {
      const some = branches.slice(at, at + SERVICE_ASKED_MAX)
      const ask = (client: HttpService) => client.ended(some.map(gidOf), at === 0 ? forgetBeforeMs : 0)
      const answer = (await this.#ask(some[0]!.cluster, ask)) ?? (await this.#commitAgain(some))
      unconfirmed.prepared.push(...answer.prepared)
      unconfirmed.lost.push(...answer.lost)
    }
    return unconfirmed
  }

  async close(): Promise<void> {
    ;(await this.#client?.catch(() => undefined))?.close()
  }

  async #commitAgain(branches: readonly BranchIdentity[]): Promise<Unconfirmed> {
    const lost: Gid[] = []
    for (const branch of branches) {
      const { kind } = await this.decide(branch, 'commit')
      if (kind !== 'done' && this.#clock.wallMs() - txidTimeMs(branch.txid) < REMEMBERED_MS) lost.push(gidOf(branch))
    }
    return { prepared: [], lost }
  }

  async #ask<T>(cluster: ClusterId, work: (client: HttpService) => Promise<T>): Promise<T> {
    // Loaded on demand, because the contract's schemas need zod.
    this.#client ??= import('../../../protocol/http/index.ts').then(({ HttpService }) => {
      const limits = { timeoutMs: REQUEST_MS_MAX, idleMax: IDLE_CONNECTIONS_MAX }
      return new HttpService({ ...limits, ...this.#settings, clusterId: DECIDING_CLUSTER, clock: this.#clock })
    })
    try {
      const client = (await this.#client).in(cluster)
      return await detached(() => work(client))
    } catch (cause) {
      const what = `at ${this.#settings.url} ${toError(cause).message}`
      const isMisconfigured = MISCONFIGURED.includes((cause as { status?: number }).status)
      const Failure = isMisconfigured ? ResourceMisconfiguredError : ResourceUnavailableError
      throw new Failure(this.name, what, { cause, kind: 'service' })
    }
  }
}

export function gidOf({ cluster, txid, branch }: BranchIdentity): Gid {
  return makeGid(cluster, txid, branch)
}
