import { type Clock, type NodeId, sleep, type Timer } from '../../base/index.ts'
import type { EtcdClient } from './client/client.ts'
import type { KeyValue } from './client/messages.ts'
import type { Continuity } from './continuity.ts'
import type { Keys } from './keys.ts'
import { type RunningNode, readNode } from './values.ts'

/** The session renews its lease this many times within the lease's time to live. */
const RENEWALS = 4
/** The pause after a call that failed. */
const RETRY_MS = 50
/** The fraction of the time to live that is left unused, to allow for clock drift. */
const MARGIN = 0.1

interface LeaseSessionParts {
  readonly client: EtcdClient
  readonly continuity: Continuity
  readonly keys: Keys
  readonly clock: Clock
  readonly self: RunningNode
  readonly ttlSeconds: number
  /** Generates a random lease id: an integer from 1 to 2^53 - 1. */
  readonly newLeaseId: () => number
  /** The lease has ended or may end now. Called once for each lease. */
  readonly onLost: (why: string) => void
  /** Another process registered under this node's id. */
  readonly onDuplicate: (other: RunningNode) => void
  /** The leader's key at a recent revision; undefined without a leader. */
  readonly onLeader: (key: KeyValue | undefined, revision: number) => void
}

/**
 * This coordinator's lease, and its entry in the list of running coordinators, which ends with the lease.
 *
 * The lease counts as lost here before it can expire in etcd: its time runs from the moment at which the last renewal
 * was sent. The clock also runs while the process is stopped, so a process that wakes up late finds its lease lost.
 */
export class LeaseSession {
  readonly #parts: LeaseSessionParts
  #lease: number | undefined
  #endsAtMs = 0
  #expiry: Timer | undefined
  #nodes: readonly RunningNode[] = []
  readonly #minors = new Map<NodeId, number>()
  /** The revision at which `#nodes` was read. */
  #nodesRevision = 0

  constructor(parts: LeaseSessionParts) {
    this.#parts = parts
  }

  /** The lease for keys that must vanish with this process; undefined without a valid one. */
  get lease(): number | undefined {
    return this.#lease !== undefined && this.#parts.clock.monotonicMs() < this.#endsAtMs ? this.#lease : undefined
  }

  /** The coordinators that were running at the last refresh. */
  get nodes(): readonly RunningNode[] {
    return this.#nodes
  }

  /** The `PROTOCOL_MINOR` with which this session last saw a coordinator run. */
  minorOf(node: NodeId): number | undefined {
    return this.#minors.get(node)
  }

  /**
   * Acquires a lease unless a valid one exists.
   *
   * @throws GrpcError
   */
  async open(): Promise<void> {
    if (this.lease !== undefined) return
    this.#lose('it was not renewed in time')
    const { client, clock, keys, self, ttlSeconds, newLeaseId } = this.#parts
    const lease = newLeaseId()
    const sentAtMs = clock.monotonicMs()
    const granted = await client.grantLease(lease, ttlSeconds)
    const periodMs = (granted * 1000) / RENEWALS
    this.#lease = lease
    this.#endsAtMs = 0
    this.#extend(sentAtMs, granted)
    void this.#keepAlive(lease, periodMs)
    try {
      await client.transact({
        success: [{ kind: 'put', key: keys.node(self.node), value: JSON.stringify(self), lease }],
      })
    } catch (error) {
      this.#lose('this coordinator could not register')
      throw error
    }
    void this.#keepRefreshing(lease, periodMs)
  }

  /** Revokes the lease, which deletes the keys attached to it. */
  async close(): Promise<void> {
    const lease = this.#lease
    this.#lose('this coordinator stops')
    if (lease !== undefined) await this.#parts.client.revokeLease(lease)
  }

  /** Sends renewals on schedule, without waiting for earlier answers, so that a slow etcd does not delay them. */
  async #keepAlive(lease: number, periodMs: number): Promise<void> {
    const { clock } = this.#parts
    while (this.#lease === lease) {
      void this.#renew(lease, clock.monotonicMs() + periodMs)
      await sleep(clock, periodMs)
    }
  }

  /** Retries a failed renewal until the next one is due. */
  async #renew(lease: number, nextAtMs: number): Promise<void> {
    const { client, clock } = this.#parts
    while (this.#lease === lease && clock.monotonicMs() < nextAtMs) {
      const sentAtMs = clock.monotonicMs()
      try {
        return await client.keepLeaseAlive(lease, (seconds) => {
          if (this.#lease !== lease) return
          if (seconds > 0) this.#extend(sentAtMs, seconds)
          else this.#lose('etcd ended it')
        })
      } catch {
        await sleep(clock, RETRY_MS)
      }
    }
  }

  async #keepRefreshing(lease: number, periodMs: number): Promise<void> {
    while (this.#lease === lease) {
      const pauseMs = await this.refresh().then(
        () => periodMs,
        () => RETRY_MS,
      )
      await sleep(this.#parts.clock, pauseMs)
    }
  }

  /**
   * Reads the running coordinators and the leader. This is also the periodic check of the log's continuity.
   *
   * @throws as `Continuity.read`
   */
  async refresh(): Promise<void> {
    const { continuity, keys, self, onDuplicate, onLeader } = this.#parts
    const lease = this.#lease
    const { results, revision, leader } = await continuity.read([{ kind: 'range', ...keys.nodes }])
    if (lease === undefined || this.#lease !== lease || revision < this.#nodesRevision) return
    this.#nodesRevision = revision
    this.#nodes = (results[0]?.keyValues ?? []).map(({ value }) => readNode(value))
    for (const { node, protocolMinor } of this.#nodes) this.#minors.set(node, protocolMinor)
    const duplicate = this.#nodes.find(({ node, run }) => node === self.node && run !== self.run)
    if (duplicate !== undefined) onDuplicate(duplicate)
    onLeader(leader, revision)
  }

  #extend(sentAtMs: number, seconds: number): void {
    const { clock } = this.#parts
    // Answers may arrive out of order.
    this.#endsAtMs = Math.max(this.#endsAtMs, sentAtMs + seconds * 1000 * (1 - MARGIN))
    if (this.#expiry !== undefined) clock.cancel(this.#expiry)
    this.#expiry = clock.after(this.#endsAtMs - clock.monotonicMs(), () => this.#lose('it was not renewed in time'))
  }

  #lose(why: string): void {
    if (this.#expiry !== undefined) this.#parts.clock.cancel(this.#expiry)
    this.#expiry = undefined
    if (this.#lease === undefined) return
    this.#lease = undefined
    this.#parts.onLost(why)
  }
}
