import { ConcordatError, type NodeId } from '../../base/index.ts'
import type { ChangeOptions, MembersView } from '../../consensus/decision-log/index.ts'
import { type FleetLog, type MembersRequest, NotLeaderError } from '../../consensus/decision-log/index.ts'
import type { TransferAnswer } from '../admin-api/index.ts'
import type { AdminParameters } from '../admin-api/schemas/index.ts'
import type { RequestAuthor } from './request-author.ts'

export type MemberLog = Pick<FleetLog, 'members' | 'changeMembers' | 'transferLeadership'>

/** The target of a leadership transfer is not a voter. Nothing was changed. */
class NoVoterError extends ConcordatError {
  readonly code = 'MEMBERS_UNKNOWN_MEMBER'

  constructor(nodeId: NodeId, role: 'learner' | undefined) {
    const what = role === undefined ? 'it is not a member' : 'it is a learner; promote it first'
    super(`node ${nodeId} can't lead because it is not a voter: ${what}. To see the voters: concordat members list`)
  }
}

/** Lists and changes the members, and transfers the leadership. */
export class MembersHandler {
  readonly #self: number
  readonly #log: MemberLog

  constructor(self: number, log: MemberLog) {
    this.#self = self
    this.#log = log
  }

  /** Only the leader knows the lag of the others. With `own`, any node returns its own list. */
  async list({ own }: AdminParameters<'members.list'>): Promise<MembersView> {
    const view = this.#log.members()
    if (!own && view.leader !== this.#self) throw new NotLeaderError(view.leader)
    return view
  }

  async change(
    request: MembersRequest,
    force: ChangeOptions['force'],
    { from, requireApproval }: RequestAuthor,
  ): Promise<MembersView> {
    if (force === undefined) return await this.#log.changeMembers(request, {})
    const { leader } = this.#log.members()
    // Only the leader knows which overrides await approval.
    if (leader !== this.#self) throw new NotLeaderError(leader)
    const note = requireApproval()
    const reason = note === '' ? force.reason : `${force.reason} (${from}${note})`
    return await this.#log.changeMembers(request, { force: { reason } })
  }

  async transfer(to: NodeId | undefined): Promise<TransferAnswer> {
    const { leader, members, log } = this.#log.members()
    if (to !== undefined && leader === this.#self) {
      if (to === leader) return { leader, already: true }
      const role = members.find(({ nodeId }) => nodeId === to)?.role
      if (log === undefined && (role === undefined || role === 'learner')) throw new NoVoterError(to, role)
    }
    return { leader: await this.#log.transferLeadership(to) }
  }
}
