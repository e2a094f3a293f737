import { toError } from '../../../base/index.ts'
import type { BranchIdentity } from '../../../databases/sql/index.ts'
import type { BranchRecord, CastVote, CommitStage, Decision } from '../../../protocol/index.ts'
import type { Finished } from '../../branches/database-branch.ts'
import type { RemoteService } from './remote-service.ts'

/** A branch in a service, which this process ends because it has no coordinators. */
export class RemoteBranch {
  readonly identity: BranchIdentity
  readonly commitStage: CommitStage
  readonly record: BranchRecord
  /** Until it has voted read-only, or has acknowledged the decision. */
  isInDoubt = true
  readonly #service: RemoteService

  constructor(service: RemoteService, identity: BranchIdentity, commitStage: CommitStage) {
    const { branch } = identity
    this.#service = service
    this.identity = identity
    this.commitStage = commitStage
    this.record = { branch, kind: 'service', participant: service.name, vote: undefined, evidence: undefined }
  }

  /** Phase one, unless a joined call has prepared it. See `RemoteService.vote`. */
  async vote(proof: string | undefined, timeoutMs: number): Promise<CastVote> {
    const cast = await this.#service.vote(this.identity, proof, timeoutMs)
    if (cast.vote === 'readOnly') this.isInDoubt = false
    return cast
  }

  /** Phase two. Repeats are harmless. Never rejects. */
  async finish(decision: Decision): Promise<Finished> {
    try {
      const finished = await this.#service.decide(this.identity, decision)
      if (finished.kind === 'done') this.isInDoubt = false
      return finished
    } catch (thrown) {
      return { kind: 'failed', cause: toError(thrown) }
    }
  }
}
