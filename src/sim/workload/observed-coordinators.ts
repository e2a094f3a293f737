import type { BranchId, ClusterId, Txid } from '../../base/index.ts'
import type { RemoteCoordinators } from '../../client/index.ts'
import type {
  AbortRequest,
  ClaimReply,
  ClaimRequest,
  CommitRequest,
  CoordinatorClient,
  InquireRequest,
  Reply,
} from '../../coordinator/index.ts'
import type { Oracle } from '../oracle/index.ts'
import { branchPlaceOf } from './bank-database.ts'

/** A client's access to the coordinators. It reports all requests and answers to the oracle. */
export class ObservedCoordinators implements CoordinatorClient {
  readonly #coordinators: RemoteCoordinators
  readonly #oracle: Oracle
  readonly #by: string
  readonly #now: () => number

  constructor(coordinators: RemoteCoordinators, oracle: Oracle, by: string, now: () => number) {
    this.#coordinators = coordinators
    this.#oracle = oracle
    this.#by = by
    this.#now = now
  }

  clusterId(options: Parameters<CoordinatorClient['clusterId']>[0]): Promise<ClusterId> {
    return this.#coordinators.clusterId(options)
  }

  claim(request: ClaimRequest, timeoutMs: number): Promise<ClaimReply> {
    return this.#coordinators.claim(request, timeoutMs)
  }

  commit(request: CommitRequest): Promise<Reply> {
    const { txid, branches } = request
    this.#oracle.branches.askedToCommit(txid)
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

  async #listen(txid: Txid, asked: Promise<Reply>): Promise<Reply> {
    const askedMs = this.#now()
    const reply = await asked
    if (reply.kind === 'outcome') {
      this.#oracle.answers.heard(txid, { by: this.#by, heard: reply.outcome.kind, askedMs })
    }
    return reply
  }
}
