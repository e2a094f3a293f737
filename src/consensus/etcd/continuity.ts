import type { ClusterId } from '../../base/index.ts'
import type { EtcdClient } from './client/client.ts'
import type { KeyValue, Operation, OperationResult } from './client/messages.ts'
import { EtcdLogForeignError, EtcdLogRolledBackError } from './errors.ts'
import type { Keys } from './keys.ts'
import { agreesWith, type History, readHistory } from './leadership-history.ts'
import type { EtcdLogOptions } from './options.ts'
import { markRollback, type Rollback, readRollbackMark } from './rollback-mark.ts'
import { LOG_FORMAT, newIdentity, readHead, readIdentity } from './values.ts'

/** The last entry that this coordinator passed on to its state machine. */
export interface AppliedPosition {
  readonly index: number
  /** What `leadershipAt` returned for it. */
  readonly leadership: number | undefined
  /** The checksum of the batch or snapshot that contained it. */
  readonly checksum: number
}

/** The keys that describe the log, at one revision. */
export interface LogState {
  readonly revision: number
  readonly identity: KeyValue | undefined
  readonly head: KeyValue | undefined
  readonly leader: KeyValue | undefined
  readonly mark: KeyValue | undefined
  readonly history: History
  /** The results, beginning with those of the caller's own operations. */
  readonly results: readonly OperationResult[]
}

interface ContinuityParts extends Pick<EtcdLogOptions, 'clock' | 'clusterId' | 'randomFill' | 'logger'> {
  readonly client: EtcdClient
  readonly keys: Keys
  /** The log was rolled back, so this coordinator must stop leading. `onFatal` follows when the mark is in etcd. */
  readonly onRollback: () => void
  readonly onFatal: (error: Error) => void
}

/**
 * Verifies that the log in etcd continues the one that this coordinator has applied. It does not if etcd was restored,
 * emptied or replaced. All reads of the log's state go through `read`, because that can happen between any two calls.
 */
export class Continuity {
  /** Advanced by `EtcdLogReader`. */
  position: AppliedPosition = { index: 0, leadership: undefined, checksum: 0 }
  readonly #parts: ContinuityParts
  #storeId = ''
  /** The highest revision of a verified read. */
  #revision = 0
  /** When the last verified read was sent. Never earlier than a guard that the read found, regardless of clock skew. */
  #seenAtMs = 0
  /** Once set, no read succeeds. */
  #rollback: Rollback | undefined

  constructor(parts: ContinuityParts) {
    this.#parts = parts
  }

  /** The log's id; empty until `identify` has succeeded. */
  get storeId(): string {
    return this.#storeId
  }

  /**
   * Fetches the log's id, once.
   *
   * @throws EtcdLogForeignError, GrpcError
   */
  async identify(): Promise<void> {
    if (this.#storeId !== '') return
    const found = await claimPrefix(this.#parts.client, this.#parts.keys, this.#parts)
    this.#storeId ||= found
  }

  /**
   * Reads the log's state, and `ranges` at the same revision.
   *
   * @throws EtcdLogRolledBackError and EtcdLogForeignError, after `onFatal`; CodecError, GrpcError
   */
  async read(ranges: readonly Operation[] = []): Promise<LogState> {
    if (this.#rollback !== undefined) return await this.#stop(this.#rollback)
    await this.identify()
    const { clock, keys } = this.#parts
    // An answer may arrive late, so it is compared with what was known when the request was sent.
    const [position, revision, sentAtMs] = [this.position, this.#revision, clock.wallMs()]
    let state = await this.#fetch(ranges)
    if (!this.#isOwn(state) || findRollback(state, position, revision) !== undefined) {
      // A paused member can serve a stale read (etcd issue 20418). A transaction with a write goes through etcd's own
      // log, so it can't be stale. This write changes nothing, and also works while the store is full.
      state = await this.#fetch([...ranges, { kind: 'delete', key: keys.unused }])
      if (!this.#isOwn(state)) this.#fail(this.#foreignError(state))
      const reason = findRollback(state, position, revision)
      if (reason !== undefined) return await this.reportRollback(state, reason)
    }
    if (this.#rollback !== undefined) return await this.#stop(this.#rollback)
    this.#revision = Math.max(this.#revision, state.revision)
    this.#seenAtMs = Math.max(this.#seenAtMs, sentAtMs, state.mark ? readRollbackMark(state.mark).guardedAtMs : 0)
    return state
  }

  /**
   * Marks the rollback in etcd, then stops this coordinator. In that order, because a restarted one remembers nothing.
   *
   * @throws EtcdLogRolledBackError, or GrpcError if the mark was not written; then the next `read` tries again
   */
  reportRollback({ identity, mark }: LogState, reason: string): Promise<never> {
    const { logger, onRollback } = this.#parts
    if (this.#rollback === undefined) {
      this.#rollback = { reason, identity: identity!, mark, seenAtMs: this.#seenAtMs }
      logger.error({}, `the log in etcd was rolled back: ${reason}. This coordinator records that in etcd, then stops`)
      onRollback()
    }
    return this.#stop(this.#rollback)
  }

  async #fetch(operations: readonly Operation[]): Promise<LogState> {
    const { client, keys } = this.#parts
    const own = [keys.identity, keys.head, keys.leader, keys.rollback, keys.history]
    const { revision, results } = await client.transact({
      success: [...operations, ...own.map((key) => ({ kind: 'range', key }) as const)],
    })
    const [identity, head, leader, mark, history] = results.slice(-own.length).map(({ keyValues }) => keyValues[0])
    return { revision, identity, head, leader, mark, history: readHistory(history?.value), results }
  }

  #isOwn({ identity }: LogState): boolean {
    return identity !== undefined && readIdentity(identity.value).storeId === this.#storeId
  }

  #foreignError({ identity }: LogState): EtcdLogForeignError {
    const what = identity === undefined ? 'was deleted' : 'was replaced by another log'
    return new EtcdLogForeignError(
      `the decision log under ${this.#parts.keys.prefix} in etcd ${what} while this coordinator ran, or log.endpoints now reaches another etcd. Correct the endpoints, or stop all coordinators and restore a backup: docs/operating/etcd.md`,
    )
  }

  async #stop(rollback: Rollback): Promise<never> {
    const { client, keys } = this.#parts
    await markRollback(client, keys, rollback)
    this.#fail(new EtcdLogRolledBackError(keys.prefix, rollback.reason))
  }

  #fail(error: Error): never {
    this.#parts.onFatal(error)
    throw error
  }
}

/** Why `state` can't be a later state of the log that had `position` at `revision`; undefined if it can. */
function findRollback(state: LogState, { index, leadership }: AppliedPosition, revision: number): string | undefined {
  const head = readHead(state.head?.value)
  if (head.index < index) return `it ended with entry ${head.index} after it had reached entry ${index}`
  if (!agreesWith(state.history, index, leadership)) return `its entry ${index} was replaced`
  if (state.revision < revision) return `etcd's revision went back from ${revision} to ${state.revision}`
  return undefined
}

interface IdentityOptions {
  readonly clusterId: ClusterId
  readonly randomFill: (bytes: Uint8Array) => void
}

/**
 * Checks that the prefix belongs to this fleet, or claims it if it is unused.
 *
 * @returns the log's id
 * @throws EtcdLogForeignError, GrpcError
 */
async function claimPrefix(client: EtcdClient, keys: Keys, options: IdentityOptions): Promise<string> {
  const { clusterId } = options
  const own = newIdentity(clusterId, options)
  const { succeeded, results } = await client.transact({
    compare: [{ key: keys.identity, target: 'createRevision', equals: 0 }],
    success: [{ kind: 'put', key: keys.identity, value: JSON.stringify(own) }],
    failure: [{ kind: 'range', key: keys.identity }],
  })
  if (succeeded) return own.storeId
  const found = readIdentity(results[0]!.keyValues[0]!.value)
  if (found.cluster !== clusterId) {
    throw new EtcdLogForeignError(
      `the keys under ${keys.prefix} in etcd belong to the cluster ${found.cluster}, and this coordinator is one of ${clusterId}. Nothing was changed; correct cluster or log.prefix`,
    )
  }
  if (found.format > LOG_FORMAT) {
    throw new EtcdLogForeignError(
      `a newer release wrote the keys under ${keys.prefix} in etcd, in format ${found.format}. Nothing was changed; start that release`,
    )
  }
  return found.storeId
}
