import {
  type Clock,
  type ClusterId,
  needsProofOfAbort,
  RecentMap,
  sleep,
  type Txid,
  waitAtMost,
} from '../base/index.ts'
import type { Evidence, PreparedBranch, PreparedBranches } from '../databases/sql/index.ts'
import type { OutcomeSource, Reply } from '../protocol/index.ts'
import { backoffMs } from './defaults.ts'
import { ConcordatClosedError, CoordinatorUnavailableError, RequestRefusedError } from './errors.ts'
import type { CheckedOutcomeOptions } from './options.ts'
import type { TxidSource } from './txid-source.ts'

/**
 * How a transaction ended.
 *
 * - `unknown`: it still runs, is not decided yet, or its outcome can't be proven: it left no record, the coordinators lost the part of
 *   their log with the decision, or it was not begun against their log. Don't run the transaction again.
 * - `forgotten`: it has ended, and the coordinators no longer remember how. If it was committed, every branch committed.
 */
export type TransactionOutcome = 'committed' | 'aborted' | 'unknown' | 'forgotten'

/** What this process knows of a transaction that it ran, and that failed. */
export type Failure =
  /** It was rolled back before anything could commit it, or its only participant refused to commit. */
  | { readonly kind: 'aborted' }
  /** P10: part of its work may be committed, whatever the decision. */
  | { readonly kind: 'escaped' }
  /** As `undecided`, and an abort would leave a part of the work. */
  | { readonly kind: 'escapesOnAbort' }
  /** The request for its decision got no answer. It commits only with a record. */
  | { readonly kind: 'undecided' }
  /** Its only participant did not answer to COMMIT, and only that participant can tell. */
  | { readonly kind: 'onePhase'; readonly evidence: () => Promise<Evidence> }

/** A database, or a server with all its databases. */
export interface Searchable {
  readonly name: string
  readonly inDoubt: Pick<PreparedBranches, 'list'>
}

export interface OutcomeReader extends Pick<OutcomeSource, 'inquire'> {
  /** The databases in which this process can look for prepared branches. In a fleet, the resolver does that. */
  readonly databases?: readonly Searchable[]
  /** Replaces `databases`, with fewer connections. */
  readonly searchable?: readonly Searchable[]
  /** Replaces `inquire` without `settle`, if the answer to that must not be acted on. */
  recorded?(txid: Txid, timeoutMs: number, mayFence: boolean): Promise<Reply>
}

export interface OutcomesParts {
  readonly source: OutcomeReader
  readonly txids: Pick<TxidSource, 'issuerOf'>
  readonly clock: Clock
  readonly random: () => number
  readonly clusterId: (timeoutMs: number) => ClusterId | Promise<ClusterId>
  readonly isRunning: (txid: Txid) => boolean
  readonly isClosed: () => boolean
}

/** The pause between two questions grows for this many attempts, to 800 ms. */
const BACKOFF_STEPS_MAX = 5

/**
 * Implements `Concordat.outcome`.
 *
 * P8: a transaction in a single database commits without a record, so a missing record proves no abort. A prepared branch proves that
 * the transaction needs one. Only those who know that much presume an abort: recovery, a participant, and the transaction's own process.
 * An abort record is therefore proof for everyone.
 */
export class Outcomes {
  readonly #parts: OutcomesParts
  /** In the order of precedence: an escape may be noticed after the abort. Each kind has its own limit, so that aborts displace no others. */
  readonly #failures: Record<Failure['kind'], Map<Txid, Failure>> = {
    escaped: new RecentMap(10_000),
    escapesOnAbort: new RecentMap(1_000),
    onePhase: new RecentMap(1_000),
    undecided: new RecentMap(1_000),
    aborted: new RecentMap(10_000),
  }

  constructor(parts: OutcomesParts) {
    this.#parts = parts
  }

  remember(txid: Txid, failure: Failure): void {
    this.#failures[failure.kind].set(txid, failure)
  }

  /** Asks once, and then again until the outcome is known or `waitMs` is over. */
  async ask(txid: Txid, options: CheckedOutcomeOptions): Promise<TransactionOutcome> {
    const { clock, random, isClosed } = this.#parts
    const { waitMs } = options
    if (waitMs === 0) return this.#askOnce(txid, options)
    const dueMs = clock.monotonicMs() + waitMs
    const leftMs = (): number => Math.ceil(dueMs - clock.monotonicMs())
    for (let attempt = 1; leftMs() > 0 && !this.#failures.escaped.has(txid); attempt++) {
      if (isClosed()) throw new ConcordatClosedError()
      const timeoutMs = Math.min(options.timeoutMs, leftMs())
      const asking = this.#askOnce(txid, { ...options, timeoutMs }).catch(unknownIfRetryable)
      const outcome = (await waitAtMost(clock, leftMs(), asking)) ?? 'unknown'
      if (outcome !== 'unknown') return outcome
      await sleep(clock, Math.max(0, Math.min(leftMs(), backoffMs(Math.min(attempt, BACKOFF_STEPS_MAX), random()))))
    }
    return 'unknown'
  }

  /** Resolves if the coordinators answer. Changes nothing. */
  async ping(txid: Txid, timeoutMs: number): Promise<void> {
    const { source, clusterId } = this.#parts
    const leftMs = this.#countdown(timeoutMs)
    const request = { clusterId: await clusterId(timeoutMs), txid, settle: false }
    outcomeIn(await source.inquire(request, leftMs()), txid, timeoutMs)
  }

  async #askOnce(txid: Txid, options: CheckedOutcomeOptions): Promise<TransactionOutcome> {
    if (this.#parts.isRunning(txid)) return 'unknown'
    const failures = Object.values(this.#failures).find((each) => each.has(txid))
    const failure = failures?.get(txid)
    switch (failure?.kind) {
      case 'aborted':
        return 'aborted'
      case 'escaped':
        return 'unknown'
      case 'escapesOnAbort': {
        const outcome = await this.#inquire(txid, options, true)
        return outcome === 'aborted' ? 'unknown' : outcome
      }
      case 'onePhase':
        return this.#askDatabase(txid, failure.evidence, options.timeoutMs)
      default:
        return this.#inquire(txid, options, failure !== undefined || !needsProofOfAbort(txid))
    }
  }

  async #askDatabase(txid: Txid, evidence: () => Promise<Evidence>, timeoutMs: number): Promise<TransactionOutcome> {
    const found = await waitAtMost(this.#parts.clock, timeoutMs, evidence()).catch((cause: unknown) => {
      throw saysRetryable(cause) ? unavailable(txid, timeoutMs, 'its database is unavailable', cause) : cause
    })
    if (found === undefined) throw unavailable(txid, timeoutMs, 'its database did not answer')
    return found === 'none' ? 'unknown' : found
  }

  async #inquire(txid: Txid, options: CheckedOutcomeOptions, needsRecord: boolean): Promise<TransactionOutcome> {
    const { source, txids } = this.#parts
    const { timeoutMs, presumeAbort } = options
    const leftMs = this.#countdown(timeoutMs)
    const clusterId = await this.#parts.clusterId(timeoutMs)
    // A transaction that ended at once may be asked about before its claim has arrived.
    await txids.issuerOf(txid)?.claim(txid, leftMs())
    const mayAbort = presumeAbort !== 'never'
    const ask = async (settle: boolean): Promise<TransactionOutcome> => {
      const recorded = settle ? undefined : source.recorded?.(txid, leftMs(), mayAbort)
      return outcomeIn(await (recorded ?? source.inquire({ clusterId, txid, settle }, leftMs())), txid, timeoutMs)
    }
    if (presumeAbort === 'always' || (mayAbort && needsRecord)) return ask(true)
    const recorded = await ask(false)
    if (recorded !== 'unknown' || !mayAbort || source.databases === undefined) return recorded
    // If no branch is listed, recovery may have ended it meanwhile, and has then written the record.
    const search = findBranch(source.searchable ?? source.databases, clusterId, (branch) => branch.txid === txid)
    return ask((await waitAtMost(this.#parts.clock, leftMs() / 2, search)) !== undefined)
  }

  #countdown(timeoutMs: number): () => number {
    const { clock } = this.#parts
    const dueMs = clock.monotonicMs() + timeoutMs
    return () => Math.max(1, dueMs - clock.monotonicMs())
  }
}

/** The first matching branch that any of the databases lists. One that does not answer delays no other. Never rejects. */
export function findBranch(
  databases: readonly Searchable[],
  cluster: ClusterId | undefined,
  matches: (branch: PreparedBranch) => boolean,
): Promise<PreparedBranch | undefined> {
  const searches = databases.map(async ({ inDoubt }) => (await inDoubt.list(cluster)).find(matches) ?? Promise.reject())
  return Promise.any(searches).catch(() => undefined)
}

function outcomeIn(reply: Reply, txid: Txid, timeoutMs: number): TransactionOutcome {
  if (reply.kind === 'outcome') return reply.outcome.kind === 'preparing' ? 'unknown' : reply.outcome.kind
  const cause = reply.cause ?? new RequestRefusedError(reply)
  if (!reply.retryable) throw cause
  throw unavailable(txid, timeoutMs, reply.message, cause)
}

function unavailable(txid: Txid, timeoutMs: number, why: string, cause?: unknown): CoordinatorUnavailableError {
  const message = `the outcome of ${txid} could not be determined within ${timeoutMs} ms (${why}); ask again`
  return new CoordinatorUnavailableError(message, { cause })
}

function unknownIfRetryable(error: unknown): 'unknown' {
  if (!saysRetryable(error)) throw error
  return 'unknown'
}

function saysRetryable(error: unknown): boolean {
  return (error as { readonly retryable?: unknown } | undefined)?.retryable === true
}
