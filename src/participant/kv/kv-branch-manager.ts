import type { Clock, Logger, Txid } from '../../base/index.ts'
import { type KvBranchRegistry, type KvEngine, type KvStatus, refusalOfVote } from '../../databases/kv/index.ts'
import { type CastVote, type Decision, voteToAbort } from '../../protocol/index.ts'
import { IN_DOUBT_LISTED_MAX } from '../../protocol/wire/index.ts'
import { type BranchKey, branchKey } from '../endpoint/branch-key.ts'
import type { BranchEnd, LocalParticipant, OpenBranchState, SendPoints } from '../endpoint/local-participant.ts'

export interface KvBranchManagerParts {
  readonly kv: KvEngine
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
export class KvBranchManager implements LocalParticipant {
  readonly points: SendPoints = {
    vote: ['kv.vote.before-send', 'kv.vote.sent'],
    ack: ['kv.ack.before-send', 'kv.ack.sent'],
  }
  readonly #parts: KvBranchManagerParts
  readonly #inDoubt = new Map<Txid, OpenBranchState>()

  constructor(parts: KvBranchManagerParts) {
    this.#parts = parts
    const { clusterId } = parts.branches.parts
    for (const { txid, branch } of parts.kv.inDoubt()) {
      this.#markInDoubt(branchKey(clusterId, txid, branch), Number.NEGATIVE_INFINITY)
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
      return voteToAbort(false)
    }
    branches.refuseUnawaited(txid)
    const vote = await kv.prepare(txid)
    branches.remove(txid)
    if (vote.kind === 'abort') {
      branches.recordReason(txid, refusalOfVote(vote))
      logger.info({ txid, branch, reason: vote.reason }, 'a branch voted abort')
      // The first reason counts, as in the store's answer to `explain`.
      return voteToAbort(branches.reasonOf(txid)?.retryable === true)
    }
    if (vote.kind === 'commit' && kv.evidence(txid) === 'none') this.#markInDoubt(key, clock.monotonicMs())
    return { vote: vote.kind }
  }

  async decide({ txid }: BranchKey, decision: Decision): Promise<BranchEnd> {
    const { kv, branches } = this.#parts
    if (decision === 'abort') branches.abort(txid, 'its transaction was aborted')
    const result = await (decision === 'commit' ? kv.commit(txid) : kv.abort(txid))
    // Branches in doubt are never forgotten, so a forgotten branch has ended as the coordinators decided.
    if (result.kind === 'done' || result.known === 'forgotten') {
      branches.remove(txid)
      this.#inDoubt.delete(txid)
      return decision === 'commit' ? 'committed' : 'aborted'
    }
    // A branch that never got PREPARE is still open, and nothing else would end it.
    branches.abort(txid, 'its transaction was decided without its vote')
    return result.known === 'nothing' ? 'unknown' : result.known
  }

  inDoubt(): Iterable<OpenBranchState> {
    return this.#inDoubt.values()
  }

  held(): ReturnType<LocalParticipant['held']> {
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

  #markInDoubt(key: BranchKey, sinceMs: number): void {
    if (this.#inDoubt.has(key.txid)) return
    this.#inDoubt.set(key.txid, { key, phase: 'voted', vote: 'commit', sinceMs, dueMs: sinceMs })
  }
}
