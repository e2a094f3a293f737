import {
  type BranchId,
  parseTraceContext,
  RecentMap,
  type TraceContext,
  type Txid,
  traceIdsOf,
} from '../../base/index.ts'
import type { CoordinatorObserver, ParticipantMessage } from '../../coordinator/commit/index.ts'
import type { BranchRecord, Decision, Outcome, Vote } from '../../protocol/index.ts'
import { resourceOfJoined } from '../../protocol/index.ts'
import { newSpanId, type TraceSpan } from './span.ts'

/** Sampled transactions without a decision yet. A deposed leader forgets them. */
const OPEN_MAX = 10_000

interface Traced {
  readonly traceId: string
  /** The span of the caller. */
  readonly parentId: string
  readonly tracestate: string | undefined
  readonly fromMs: number
  /** The branches whose votes the leader requests. */
  readonly votes: ReadonlyMap<BranchId, AskedVote>
  readonly spanId: string
}

interface AskedVote {
  readonly participant: string
  readonly spanId: string
  answer?: { readonly vote: Vote; readonly atMs: number }
}

/**
 * Writes the leader's part of a traced transaction as spans: the decision, each vote that it waited for, and the
 * replication. It does nothing for transactions that their application does not sample.
 *
 * The branches of a dead application belong to no trace. Settling one produces a span whose trace id is the txid, so an
 * operator can search for it.
 */
export class DecisionSpans implements CoordinatorObserver {
  readonly #write: (span: TraceSpan) => void
  readonly #node: number
  readonly #nowMs: () => number
  readonly #open = new RecentMap<Txid, Traced>(OPEN_MAX)
  #term = 0

  /** @param nowMs ms since 1970, with fractions */
  constructor(
    node: number,
    write: (span: TraceSpan) => void,
    nowMs = () => performance.timeOrigin + performance.now(),
  ) {
    this.#node = node
    this.#write = write
    this.#nowMs = nowMs
  }

  leading(term: number): void {
    this.#term = term
    this.#open.clear()
  }

  following(): void {
    this.#open.clear()
  }

  requested(txid: Txid, branches: readonly BranchRecord[], trace: TraceContext | undefined): void {
    if (trace === undefined || this.#open.has(txid)) return
    const { traceId, spanId: parentId } = traceIdsOf(trace.traceparent)
    const { tracestate } = trace
    const missing = branches.filter(({ vote }) => vote === undefined)
    const votes = new Map(missing.map(({ branch, participant }) => [branch, { participant, spanId: newSpanId() }]))
    this.#open.set(txid, { traceId, parentId, tracestate, fromMs: this.#nowMs(), votes, spanId: newSpanId() })
  }

  /** PREPARE names the span of its vote. A decision names the decision's span, the first time that it is sent. */
  readonly withTrace = (message: ParticipantMessage): ParticipantMessage => {
    const traced = this.#open.get(message.txid)
    if (traced === undefined) return message
    const { spanId } = (message.kind === 'prepare' && traced.votes.get(message.branch)) || traced
    return { ...message, trace: parseTraceContext(`00-${traced.traceId}-${spanId}-01`, traced.tracestate) }
  }

  voted(txid: Txid, branch: BranchId, vote: Vote): void {
    const asked = this.#open.get(txid)?.votes.get(branch)
    if (asked !== undefined) asked.answer ??= { vote, atMs: this.#nowMs() }
  }

  decided(txid: Txid, outcome: Outcome): void {
    const traced = this.#open.get(txid)
    if (traced === undefined) return
    this.#open.delete(txid)
    const { traceId, parentId, tracestate, spanId, votes, fromMs } = traced
    const inside = { traceId, tracestate, parentId: spanId }
    const toMs = this.#nowMs()
    let votedMs = fromMs
    for (const [branch, { participant, spanId: id, answer }] of votes) {
      const { vote = 'none', atMs = toMs } = answer ?? {}
      const name = resourceOfJoined(participant) ?? participant
      const attributes = { 'concordat.branch': branch, 'concordat.participant': name, 'concordat.vote': vote }
      this.#write({ name: 'concordat.vote', ...inside, spanId: id, fromMs, toMs: atMs, attributes })
      votedMs = Math.max(votedMs, atMs)
    }
    const replicate = { name: 'concordat.replicate', ...inside, spanId: newSpanId() }
    this.#write({ ...replicate, fromMs: votedMs, toMs, attributes: {} })
    const attributes = {
      'concordat.txid': txid,
      'concordat.outcome': outcome.kind,
      ...(outcome.kind === 'aborted' && { 'concordat.abort_reason': outcome.reason }),
      'concordat.node': this.#node,
      'concordat.term': this.#term,
    }
    this.#write({ name: 'concordat.decision', traceId, tracestate, parentId, spanId, fromMs, toMs, attributes })
  }

  recovered(txid: Txid, branch: BranchId, place: string, decision: Decision): void {
    const atMs = this.#nowMs()
    const attributes = {
      'concordat.txid': txid,
      'concordat.branch': branch,
      'concordat.participant': place,
      'concordat.outcome': decision === 'commit' ? 'committed' : 'aborted',
      'concordat.node': this.#node,
    }
    const traceId = txid.replaceAll('-', '')
    const name = 'concordat.recover'
    this.#write({ name, traceId, parentId: undefined, spanId: newSpanId(), fromMs: atMs, toMs: atMs, attributes })
  }
}
