import {
  assert,
  type Clock,
  type ClusterId,
  type Logger,
  sleep,
  type Txid,
  toError,
  waitAtMost,
  warn,
} from '../../base/index.ts'
import {
  type AnyResource,
  type DecisionStore,
  DecisionTablesError,
  detached,
  HIDDEN_TIMELINE,
  type StoreState,
} from '../../databases/sql/index.ts'
import type {
  ClaimReply,
  ClaimRequest,
  InquireRequest,
  Knowledge,
  OutcomeSource,
  Refusal,
  Reply,
} from '../../protocol/index.ts'
import { DEFAULTS } from '../defaults.ts'
import { Decisions, isSame, type Verdict } from './decisions.ts'
import { DeferredRows } from './deferred-rows.ts'
import { DECIDING_CLUSTER, type DecidingSettings } from './options.ts'
import { Recovery } from './recovery.ts'

export interface DecisionClientParts {
  readonly settings: DecidingSettings
  readonly clock: Clock
  readonly random: () => number
  readonly logger: Logger
}

/**
 * How far a claim reaches beyond the newest txid. A busy process writes one in half of this time. A raw copy of the database also owns
 * the txids up to this long after it was taken.
 */
export const CLAIM_LEAD_MS = 2_000
const RETRY_MS = 100

const KNOWLEDGE: Readonly<Record<Verdict, Knowledge>> = {
  committed: { kind: 'committed' },
  aborted: { kind: 'aborted', reason: 'presumed', participant: undefined },
  forgotten: { kind: 'forgotten' },
  undecided: { kind: 'preparing' },
  foreign: { kind: 'unknown' },
  otherHistory: { kind: 'unknown' },
}

/** Claims txids in the deciding database, and asks it for outcomes. `DecidingBranch` makes the decisions. */
export class DecisionClient implements OutcomeSource {
  readonly settings: DecidingSettings
  readonly store: DecisionStore
  readonly recovery: Recovery
  readonly deferredRows: DeferredRows
  readonly #parts: DecisionClientParts
  readonly #decisions: Decisions
  readonly #unreserve: readonly ((() => void) | undefined)[]
  /** As of the last claim. */
  #state: StoreState | undefined
  #claiming: Promise<unknown> | undefined
  #isClosed = false

  constructor(parts: DecisionClientParts) {
    const { settings } = parts
    const { decideIn, resources, table, create } = settings
    assert(decideIn.decisionStore !== undefined, 'the options were checked')
    this.#parts = parts
    this.settings = settings
    // A process with a single database only reads tables that others have created.
    this.store = decideIn.decisionStore({ table, create: create && this.needsClaims })
    this.#decisions = new Decisions(this.store, settings.synchronousFailover)
    this.recovery = new Recovery({ ...parts, store: this.store, decisions: this.#decisions })
    this.deferredRows = new DeferredRows(parts.clock)
    // Otherwise every session of a pool could be waiting for the very branch that recovery must end.
    this.#unreserve = this.needsClaims ? resources.map((resource) => resource.reserveSession?.()) : []
  }

  get databases(): readonly AnyResource<unknown>[] {
    return this.settings.resources
  }

  get needsClaims(): boolean {
    return this.settings.resources.length > 1
  }

  async clusterId(): Promise<ClusterId> {
    return DECIDING_CLUSTER
  }

  /** The `logId` of a claim names the server and the tables' history, so an issuer notices when either changes. */
  async claim(request: ClaimRequest, timeoutMs: number): Promise<ClaimReply> {
    const { decideIn, resources } = this.settings
    const names = resources.map(({ name }) => name)
    let mayHaveWritten = false
    const isExpected = (state: StoreState): boolean => {
      const matches = logIdOf(state) === request.logId
      mayHaveWritten ||= matches
      return matches
    }
    // Once more, because a pool may hand out a connection that a restart of the server has closed.
    const attempt = (): Promise<StoreState> => this.#decisions.claim(request, names, isExpected)
    const claiming = attempt().catch((error: unknown) => {
      if (this.#isClosed) throw error
      return attempt()
    })
    this.#claiming = claiming.catch(() => {})
    try {
      const state = await waitAtMost(this.#parts.clock, timeoutMs, claiming)
      // The statement may still run.
      mayHaveWritten ||= state === undefined
      if (state === undefined) throw new Error(`"${decideIn.name}" did not answer within ${timeoutMs} ms`)
      this.#noteState(state)
      return {
        kind: 'claimed',
        logId: logIdOf(state),
        hasUnanswered: mayHaveWritten && logIdOf(state) !== request.logId,
      }
    } catch (thrown) {
      return { ...failure(thrown), code: mayHaveWritten ? 'OUTCOME_PENDING' : 'SHUTTING_DOWN' }
    }
  }

  inquire({ txid, settle }: Pick<InquireRequest, 'txid' | 'settle'>, timeoutMs: number): Promise<Reply> {
    return this.#ask(() => (settle ? this.#reply(this.#decisions.inquire(txid)) : this.#progress(txid)), timeoutMs)
  }

  /** An inquiry by the transaction's own process, which knows that it has aborted. Any process can then end its branches. */
  recordAbort(txid: Txid, timeoutMs: number): Promise<Reply> {
    return this.#ask(() => this.#reply(this.#decisions.inquire(txid, true)), timeoutMs)
  }

  /** See `Decisions.noteCommit`. */
  noteCommit(txid: Txid): void {
    this.#decisions.noteCommit(txid)
  }

  /** See `Decisions.recorded`. */
  recorded(txid: Txid, timeoutMs: number, mayFence: boolean): Promise<Reply> {
    return this.#ask(() => this.#reply(this.#decisions.recorded(txid, mayFence)), timeoutMs)
  }

  async #ask(question: () => Promise<Reply>, timeoutMs: number): Promise<Reply> {
    const { clock } = this.#parts
    const dueMs = clock.monotonicMs() + timeoutMs
    for (;;) {
      const asking = detached(question).catch(failure)
      const reply = await waitAtMost(clock, Math.max(1, dueMs - clock.monotonicMs()), asking)
      if (reply === undefined)
        return failure(new Error(`"${this.settings.decideIn.name}" did not answer within ${timeoutMs} ms`))
      const mayRepeat = reply.kind === 'refused' && reply.retryable && !this.#isClosed
      if (!mayRepeat || clock.monotonicMs() + RETRY_MS >= dueMs) return reply
      await sleep(clock, RETRY_MS)
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await waitAtMost(this.#parts.clock, DEFAULTS.backoffMaxMs, Promise.all([this.recovery.close(), this.#claiming]))
    for (const unreserve of this.#unreserve) unreserve?.()
  }

  async #reply(asking: Promise<Verdict>): Promise<Reply> {
    const verdict = await asking.catch((error) => this.#unlessOptional(error))
    return { kind: 'outcome', outcome: KNOWLEDGE[verdict ?? 'foreign'] }
  }

  /** Finds the databases in which a committed transaction may still be prepared. Changes nothing. */
  async #progress(txid: Txid): Promise<Reply> {
    const { resources } = this.settings
    const row = await this.#decisions.read(txid).catch((error) => this.#unlessOptional(error))
    const isPreparedIn = async (resource: AnyResource<unknown> | undefined): Promise<boolean> =>
      resource === undefined || (await resource.inDoubt.list()).some((branch) => branch.txid === txid)
    // Without a row the caller searches its databases, because a fleet may have decided the transaction.
    if (row?.isCommitted !== true) return { kind: 'outcome', outcome: { kind: 'unknown' } }
    const prepared = await Promise.all(
      row.others.map((other) => isPreparedIn(resources.find(({ name }) => name === other))),
    )
    return {
      kind: 'outcome',
      outcome: KNOWLEDGE.committed,
      uncommitted: row.others.filter((_, index) => prepared[index]),
    }
  }

  #unlessOptional(error: unknown): undefined {
    if (this.needsClaims || !(error instanceof DecisionTablesError)) throw error
    return undefined
  }

  #noteState(state: StoreState): void {
    const { logger } = this.#parts
    const { decideIn, synchronousFailover } = this.settings
    const [before, resource] = [this.#state, decideIn.name]
    this.#state = state
    if (before === undefined && state.history.timeline === HIDDEN_TIMELINE && !synchronousFailover) {
      const message = `"${resource}" does not reveal its history, so a failover that loses decisions would go unnoticed. If its failover is synchronous, set the option synchronousFailover`
      warn(logger, { resource }, message)
    }
    if (before === undefined || isSame(before.history, state.history)) return
    if (synchronousFailover && before.history.tables === state.history.tables) return
    const message = `"${resource}" has failed over, or its decision tables were restored or recreated, so decisions may be lost. Check for branches in doubt with concordat in-doubt --decide-in`
    warn(logger, { resource }, message)
  }
}

function logIdOf({ server, history }: StoreState): string {
  return `${server} ${history.tables} ${history.timeline}`
}

/** The `StoreState.server` in a `logId`. */
export function serverOf(logId: string): string {
  return logId.slice(0, logId.indexOf(' '))
}

function failure(thrown: unknown): Refusal {
  const cause = toError(thrown)
  const retryable = (cause as { retryable?: unknown }).retryable !== false
  return { kind: 'refused', code: 'OUTCOME_PENDING', message: cause.message, retryable, leader: undefined, cause }
}
