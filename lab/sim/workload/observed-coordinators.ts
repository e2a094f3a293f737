import type { BranchId, ClusterId, Txid } from '../../../src/base/index.ts'
import type { RemoteCoordinators } from '../../../src/client/index.ts'
import { type BranchRecord, databaseOf, executionOf } from '../../../src/protocol/index.ts'
import type {
  AbortRequest,
  ClaimReply,
  ClaimRequest,
  CommitRequest,
  CoordinatorClient,
  InquireRequest,
  Reply,
} from '../../../src/protocol/requests.ts'
import type { Oracle } from '../oracle/index.ts'
import { branchPlaceOf } from './bank-database.ts'

export interface ObservedCoordinatorsParts {
  readonly coordinators: RemoteCoordinators
  readonly oracle: Oracle
  /** The name of the application. */
  readonly by: string
  readonly now: () => number
  /** True: the client sends no claims, and its txids name no issuer. */
  readonly isLegacy?: boolean
}

/** A client's access to the coordinators. It reports all requests and answers to the oracle. */
export class ObservedCoordinators implements CoordinatorClient {
  readonly claim?: (request: ClaimRequest, timeoutMs: number) => Promise<ClaimReply>
  readonly #coordinators: RemoteCoordinators
  readonly #oracle: Oracle
  readonly #by: string
  readonly #now: () => number

  constructor({ coordinators, oracle, by, now, isLegacy }: ObservedCoordinatorsParts) {
    this.#coordinators = coordinators
    this.#oracle = oracle
    this.#by = by
    this.#now = now
    if (!isLegacy) this.claim = (request, timeoutMs) => this.sendClaim(request, timeoutMs)
  }

  clusterId(options: Parameters<CoordinatorClient['clusterId']>[0]): Promise<ClusterId> {
    return this.#coordinators.clusterId(options)
  }

  commit(request: CommitRequest): Promise<Reply> {
    const { txid, branches } = request
    this.#oracle.branches.askedToCommit(txid, branches.flatMap(executionPlaceOf))
    for (const { kind, vote, participant, branch } of branches) {
      if (kind === 'local' && vote === 'commit')
        this.#oracle.branches.votedCommit(txid, branchPlaceOf(participant, branch))
    }
    return this.#listen(txid, this.#coordinators.commit(request))
  }

  abort(request: AbortRequest, timeoutMs: number): Promise<Reply> {
    return this.#listen(request.txid, this.#coordinators.abort(request, timeoutMs))
  }

  inquire(request: InquireRequest, timeoutMs: number): Promise<Reply> {
    return this.#listen(request.txid, this.#coordinators.inquire(request, timeoutMs))
  }

  ack(txid: Txid, branches: readonly BranchId[]): void {
    this.#coordinators.ack(txid, branches)
  }

  close(): Promise<void> {
    return this.#coordinators.close()
  }

  protected async sendClaim(request: ClaimRequest, timeoutMs: number): Promise<ClaimReply> {
    const reply = await this.#coordinators.claim(request, timeoutMs)
    if (isConfirmed(request, reply)) this.#oracle.confirmedClaims.add(request)
    return reply
  }

  async #listen(txid: Txid, asked: Promise<Reply>): Promise<Reply> {
    const askedMs = this.#now()
    const reply = await asked
    if (reply.kind === 'outcome') {
      this.#oracle.answers.heard(txid, { by: this.#by, heard: reply.outcome.kind, askedMs })
    } else this.#oracle.refused(txid, reply.code)
    return reply
  }
}

function executionPlaceOf(record: BranchRecord): string | [] {
  const number = executionOf(record)
  return number === undefined ? [] : branchPlaceOf(databaseOf(record)!, number)
}

/** Whether the client may now prepare the txids of its claim. */
export function isConfirmed(request: ClaimRequest, reply: ClaimReply): boolean {
  return reply.kind === 'claimed' && (reply.logId === undefined || reply.logId === request.logId)
}
