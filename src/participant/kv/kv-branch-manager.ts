import type { Clock, Logger, Txid } from '../../base/index.ts'
import { type KvBranchRegistry, type KvParticipant, type KvStatus, refusalOfVote } from '../../databases/kv/index.ts'
import type { Decision } from '../../protocol/index.ts'
import { IN_DOUBT_LISTED_MAX } from '../../protocol/wire/index.ts'
import { type BranchKey, branchKey } from '../endpoint/branch-key.ts'
import type { BranchEnd, CastVote, Holder, OpenBranchState, SendPoints } from '../endpoint/local-participant.ts'

export interface KvHolderParts {
  readonly kv: KvParticipant
  readonly branches: KvBranchRegistry
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Votes and carries out decisions for a key-value store, whose log also serves as its journal.
 *
 * Unlike an instance of a service, it is the only process with its name. So it votes abort at once for an unknown
 * branch, and a transaction that lost its branch in a restart need not wait for its deadline.
 */
export class KvHolder implements Holder {
  readonly points: SendPoints = {
    vote: ['kv.vote.before-send', 'kv.vote.sent'],
    ack: ['kv.ack.before-send', 'kv.ack.sent'],
  }
  readonly #parts: KvHolderParts
  readonly #inDoubt = new Map<Txid, OpenBranchState>()

  constructor(parts: KvHolderParts) {
    this.#parts = parts
    const { clusterId } = parts.branches.parts
    for (const { txid, branch } of parts.kv.inDoubt()) {
      this.#doubt(branchKey(clusterId, txid, branch), Number.NEGATIVE_INFINITY)
    }
  }

  async vote(key: BranchKey): Promise<CastVote> {
    const { kv, branches, clock, logger } = this.#parts
    const { txid, branch } = key
    const held = branches.open(txid)?.branchId ?? this.#inDoubt.get(txid)?.key.branch
    if (held !== undefined && held !== branch) {
      logger.error(
        { txid, branch, held },
        'PREPARE names another branch than the one that is open here; a transaction has only one branch per participant, so this one votes abort',
      )
      return { vote: 'abort' }
    }
    branches.refuseUnawaited(txid)
    const vote = await kv.prepare(txid)
    branches.over(txid)
    if (vote.kind === 'abort') {
      branches.note(txid, refusalOfVote(vote))
      logger.info({ txid, branch, reason: vote.reason }, 'a branch voted abort')
    }
    if (vote.kind === 'commit' && kv.evidence(txid) === 'none') this.#doubt(key, clock.monotonicMs())
    return { vote: vote.kind }
  }

  async decide({ txid }: BranchKey, decision: Decision): Promise<BranchEnd> {
    const { kv, branches } = this.#parts
    if (decision === 'abort') branches.abort(txid, 'its transaction was aborted')
    const settled = await (decision === 'commit' ? kv.commit(txid) : kv.abort(txid))
    // Branches in doubt are never forgotten, so a forgotten branch has ended as the coordinators decided.
    if (settled.kind === 'done' || settled.known === 'forgotten') {
      branches.over(txid)
      this.#inDoubt.delete(txid)
      return decision === 'commit' ? 'committed' : 'aborted'
    }
    // A branch that never got PREPARE is still open, and nothing else would end it.
    branches.abort(txid, 'its transaction was decided without its vote')
    return settled.known === 'nothing' ? 'unknown' : settled.known
  }

  inDoubt(): Iterable<OpenBranchState> {
    return this.#inDoubt.values()
  }

  held(): ReturnType<Holder['held']> {
    const { inDoubt, inDoubtCount: count } = this.status()
    const branches = inDoubt.map(({ txid, branch, ageMs, locks, blocksCount: waiting }) => {
      return { txid, branch, ageMs, holds: { locks, waiting } }
    })
    return { count, branches }
  }

  /** The branches in doubt, for operators. */
  status(): Pick<KvStatus, 'inDoubt' | 'inDoubtCount'> {
    const { kv, clock } = this.#parts
    const nowMs = clock.wallMs()
    const inDoubt = this.#inDoubt.size === 0 ? [] : kv.inDoubt(IN_DOUBT_LISTED_MAX)
    return {
      inDoubt: inDoubt.map((branch) => ({ ...branch, ageMs: Math.max(0, nowMs - branch.preparedAtMs) })),
      inDoubtCount: kv.inDoubtCount,
    }
  }

  #doubt(key: BranchKey, sinceMs: number): void {
    if (this.#inDoubt.has(key.txid)) return
    this.#inDoubt.set(key.txid, { key, phase: 'voted', vote: 'commit', sinceMs, dueMs: sinceMs })
  }
}
