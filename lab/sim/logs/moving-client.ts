import type { ClaimReply, ClaimRequest, CommitRequest, Reply } from '../../../src/protocol/requests.ts'
import type { SwitchedNetwork } from '../network/subnets.ts'
import { isConfirmed, ObservedCoordinators, type ObservedCoordinatorsParts } from '../workload/observed-coordinators.ts'
import type { SharedState } from './shared.ts'
import type { SimLog } from './sim-log.ts'

export interface MovingClientParts extends ObservedCoordinatorsParts {
  readonly network: SwitchedNetwork
  readonly log: SimLog
  readonly transactions: SharedState['transactions']
}

/** A client's access to coordinators whose addresses may lead to another log at any time. */
export class MovingClient extends ObservedCoordinators {
  log: SimLog
  moveCount = 0
  readonly #parts: MovingClientParts
  /** The logs that an unconfirmed claim may have reached. */
  readonly #offeredTo = new Set<SimLog>()

  constructor(parts: MovingClientParts) {
    super(parts)
    this.#parts = parts
    this.log = parts.log
  }

  get hasUnconfirmedClaim(): boolean {
    return this.#offeredTo.size > 0
  }

  /** The model assumes that an unanswered claim is not repeated at a raw copy (`claim-reaches-copy`). */
  mayMoveTo(log: SimLog): boolean {
    return [...this.#offeredTo].every((other) => other === log || other.family !== log.family)
  }

  moveTo(log: SimLog): void {
    if (this.hasUnconfirmedClaim) this.#offeredTo.add(log)
    this.log = log
    this.moveCount++
    this.#parts.network.switchTo(log.fleet.subnet)
  }

  override async commit(request: CommitRequest): Promise<Reply> {
    const reply = await super.commit(request)
    if (reply.kind === 'outcome' || reply.code === 'OUTCOME_PENDING')
      this.#parts.transactions.get(request.txid)!.request = request
    return reply
  }

  protected override async sendClaim(request: ClaimRequest, timeoutMs: number): Promise<ClaimReply> {
    this.#offeredTo.add(this.log)
    const reply = await super.sendClaim(request, timeoutMs)
    if (isConfirmed(request, reply)) this.#offeredTo.clear()
    return reply
  }
}
