import { assert, type ClusterId, toError, waitAtMost, warn } from '../../base/index.ts'
import {
  type AnyResource,
  type DecisionStore,
  DecisionTablesError,
  HIDDEN_TIMELINE,
  type History,
  ResourceMisconfiguredError,
  type StoreState,
} from '../../databases/sql/index.ts'
import { type ClaimReply, type ClaimRequest, ISSUER_TAKEN, type Refusal } from '../../protocol/index.ts'
import { callerClusterOf, DECIDING_CLUSTER, namedClusterOf } from './clusters.ts'
import { Decisions, isSame } from './decisions.ts'
import type { DecidingParts } from './options.ts'

const HIDES_TIMELINE =
  'it hides its timeline, so a failover that loses decisions would go unnoticed. Grant EXECUTE on pg_control_system(), pg_current_wal_insert_lsn() and pg_walfile_name() to this user, and restart the application. If no failover can lose a commit, set the option synchronousFailover instead.'

export interface DeciderParts extends DecidingParts {
  readonly isClosed: () => boolean
}

/** One deciding database. It takes the claims of txids. */
export class Decider {
  readonly database: AnyResource<unknown>
  /** Of the transactions that this process decides here. */
  readonly cluster: ClusterId
  readonly store: DecisionStore
  /** The decisions of replicas that have a single `decideIn`. */
  readonly single: Decisions
  /** Those of replicas that have a list. Both are in the same tables. */
  readonly named: Decisions
  readonly #parts: DeciderParts
  /** As of the last claim. */
  #state: StoreState | undefined
  #claiming: Promise<unknown> | undefined
  /** Of the tables, for a process that has made no claim. */
  #history: History | undefined
  #identifying: Promise<unknown> | undefined
  /** It is not in `decideIn`, and had no tables. A replica that begins to decide here also recovers its own branches. */
  #decidesNothing = false

  constructor(database: AnyResource<unknown>, parts: DeciderParts) {
    const { deciding, isList, needsClaims, table, create, synchronousFailover } = parts.settings
    assert(database.decisionStore !== undefined, 'the options were checked')
    this.#parts = parts
    this.database = database
    // A process with a single database only reads tables that others have created.
    this.store = database.decisionStore({ table, create: create && needsClaims && deciding.includes(database) })
    this.single = new Decisions(this.store, synchronousFailover)
    this.named = new Decisions(this.store, synchronousFailover, namedClusterOf(database.name))
    this.cluster = isList ? this.named.cluster : DECIDING_CLUSTER
  }

  get decisions(): Decisions {
    return this.cluster === DECIDING_CLUSTER ? this.single : this.named
  }

  async clusterId(): Promise<ClusterId> {
    return this.cluster
  }

  /** See `callerClusterOf`. Undefined until a claim or `identify` has succeeded. */
  callerCluster(cluster: ClusterId): ClusterId | undefined {
    const history = this.#state?.history ?? this.#history
    return history && callerClusterOf(cluster, history)
  }

  /** Reads the id of the tables unless it is known. Creates none, and never rejects: the scan of this database reports an outage. */
  identify(): Promise<unknown> | undefined {
    if ((this.#state ?? this.#history) !== undefined || this.#decidesNothing) return undefined
    const { table, deciding } = this.#parts.settings
    this.#identifying ??= this.database.decisionStore!({ table, create: false })
      .transact(async (tables) => (this.#history = (await tables.state()).history))
      .catch(
        (error) => (this.#decidesNothing = error instanceof DecisionTablesError && !deciding.includes(this.database)),
      )
      .finally(() => (this.#identifying = undefined))
    return this.#identifying
  }

  /** The `logId` of a claim names the server and the tables' history, so an issuer notices when either changes. */
  async claim(request: ClaimRequest, timeoutMs: number): Promise<ClaimReply> {
    const { settings, clock, isClosed } = this.#parts
    const names = [...settings.resources, ...settings.services].map(({ name }) => name)
    let mayHaveWritten = false
    const isExpected = (state: StoreState): boolean => {
      const matches = logIdOf(state) === request.logId
      mayHaveWritten ||= matches
      return matches
    }
    // Once more, because a pool may hand out a connection that a restart of the server has closed.
    const attempt = async (): Promise<StoreState | 'taken'> =>
      request.logId === undefined && (await this.decisions.hasIssuer(request.issuer))
        ? 'taken'
        : this.decisions.claim(request, names, isExpected)
    const claiming = attempt().catch((error: unknown) => {
      if (isClosed()) throw error
      return attempt()
    })
    this.#claiming = claiming.catch(() => {})
    try {
      const state = await waitAtMost(clock, timeoutMs, claiming)
      // The statement may still run.
      mayHaveWritten ||= state === undefined
      if (state === undefined) throw new Error(`"${this.database.name}" did not answer within ${timeoutMs} ms`)
      if (state === 'taken') return ISSUER_TAKEN
      // P9: after a failover that goes unnoticed, recovery would presume the abort of a transaction whose commit row was lost.
      if (state.history.timeline === HIDDEN_TIMELINE && !settings.synchronousFailover)
        throw new ResourceMisconfiguredError(this.database.name, HIDES_TIMELINE)
      this.#noteState(state)
      return {
        kind: 'claimed',
        logId: logIdOf(state),
        hasUnanswered: mayHaveWritten && logIdOf(state) !== request.logId,
      }
    } catch (thrown) {
      return { ...refusalOf(thrown), code: mayHaveWritten ? 'OUTCOME_PENDING' : 'SHUTTING_DOWN' }
    }
  }

  /** Resolves when its own statements have ended. */
  async idle(): Promise<void> {
    await Promise.all([this.#claiming, this.#identifying])
  }

  #noteState(state: StoreState): void {
    const { logger, settings } = this.#parts
    const { synchronousFailover } = settings
    const [before, resource] = [this.#state, this.database.name]
    this.#state = state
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

export function refusalOf(thrown: unknown): Refusal {
  const cause = toError(thrown)
  const retryable = (cause as { retryable?: unknown }).retryable !== false
  return { kind: 'refused', code: 'OUTCOME_PENDING', message: cause.message, retryable, leader: undefined, cause }
}
