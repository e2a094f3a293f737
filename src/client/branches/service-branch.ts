import { type BranchId, type ClusterId, makeGid, type Txid } from '../../base/index.ts'
import { warnOnce } from '../../databases/sql/index.ts'
import type { BranchRecord } from '../../protocol/index.ts'
import { BRANCH_HEADER, formatBranchTicket, proofOfVote, VOTE_HEADER } from '../../protocol/index.ts'
import { type AnswerHeaders, headerIn } from '../calls/portable-report.ts'
import type { RemoteBranch } from '../deciding-database/services/remote-branch.ts'

/** The parts of a transaction that this file uses. */
interface Surrounding {
  readonly txid: Txid
  readonly isOpen: boolean
  readonly isJoined: boolean
  readonly remainingMs: number
  remoteBranch(service: string, cluster: ClusterId, branch: BranchId): RemoteBranch | undefined
}

/** The branch in which one call to a service does its work. */
export class ServiceBranch {
  readonly txid: Txid
  readonly branch: BranchId
  /** The service's name. */
  readonly participant: string
  /** @internal */
  record: BranchRecord
  /** Defined once it is open, if a database decides. @internal */
  remote: RemoteBranch | undefined
  /** Resolves when the cluster is known, because a ticket contains it. @internal */
  readonly opening: Promise<ServiceBranch>
  readonly #tx: Surrounding
  #cluster!: ClusterId
  /** @internal */
  isOpening = true

  /** @internal Made by `tx.enlist`. */
  constructor(branch: BranchId, participant: string, tx: Surrounding, cluster: Promise<ClusterId>) {
    this.txid = tx.txid
    this.branch = branch
    this.participant = participant
    this.record = { branch, kind: 'service', participant, vote: undefined, evidence: undefined }
    this.#tx = tx
    this.opening = cluster.then((known) => {
      this.#cluster = known
      this.remote = tx.remoteBranch(participant, known, branch)
      this.isOpening = false
      return this
    })
  }

  /**
   * The branch as a string, for calls without HTTP. The service passes it to `work`. Take a new ticket for each call, because a ticket
   * contains the time that is left.
   */
  ticket(): string {
    const { txid, branch, participant } = this
    const { remainingMs: timeoutMs, isJoined: forbidsEarlyVote } = this.#tx
    return formatBranchTicket({ cluster: this.#cluster, txid, branch, participant, timeoutMs, forbidsEarlyVote })
  }

  /** Headers for the call: `concordat-tx` with the ticket. */
  headers(): Record<string, string> {
    return { [BRANCH_HEADER]: this.ticket() }
  }

  /**
   * Reads the vote that a service may add to its answer, which saves the PREPARE. Without a vote in the headers this has no effect. Call it
   * only after the branch's last call: a service that has voted does no more work for it.
   *
   * @example
   * import { service } from 'concordat'
   *
   * await concordat.transaction(async (tx) => {
   *   const branch = await tx.enlist(service('payments'))
   *   const response = await fetch('http://payments/charge', { method: 'POST', headers: branch.headers() })
   *   if (!response.ok) throw new Error(`the payment failed with status ${response.status}`)
   *   branch.answered(response.headers)
   * })
   */
  answered(headers: AnswerHeaders): void {
    const value = headerIn(headers, VOTE_HEADER)
    const proof = value && proofOfVote(value, makeGid(this.#cluster, this.txid, this.branch))
    if (proof && this.#tx.isJoined)
      warnOnce(
        `The service "${this.participant}" has voted in its response, although the ticket of a joined handler forbids that. If an optional call fails, the service's work could commit without the rest of that call. Upgrade the service; see "Voting in the response" in the manual.`,
      )
    // Only while the callback runs: afterwards the record may have been sent to the coordinators.
    if (proof && this.#tx.isOpen) this.record = { ...this.record, vote: 'commit', evidence: proof }
  }
}
