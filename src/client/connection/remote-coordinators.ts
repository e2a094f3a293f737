import type { BranchId, ClusterId, Timer, Txid } from '../../base/index.ts'
import type {
  AbortRequest,
  ClaimReply,
  ClaimRequest,
  CommitRequest,
  CoordinatorClient,
  InquireRequest,
  Refusal,
  Reply,
  TransactionWait,
  WaitingTransaction,
  WaitListener,
} from '../../protocol/index.ts'
import { refusal } from '../../protocol/index.ts'
import type { Connection } from '../../protocol/wire/index.ts'
import { ConcordatClosedError, CoordinatorUnavailableError, RequestRefusedError } from '../errors.ts'
import { AckQueue } from './ack-queue.ts'
import {
  CoordinatorConnections,
  type CoordinatorConnectionsOptions,
  type CoordinatorEvents,
} from './coordinator-connections.ts'
import { FleetRecovery } from './fleet-recovery.ts'
import { RequestTable } from './request-table.ts'

/** How often the client retries waiting ACKs and, while a caller waits, dials missing coordinators. */
const RETRY_MS = 500

/**
 * Talks to the coordinators over the network. It follows the leader, keeps many requests in flight on one connection, and repeats each
 * with the same txid until an answer comes or its time is over. It connects at first use.
 */
export class RemoteCoordinators implements CoordinatorClient {
  readonly recovery: FleetRecovery
  readonly #options: CoordinatorConnectionsOptions
  readonly #fleet: CoordinatorConnections
  readonly #requests: RequestTable
  readonly #acks: AckQueue
  /** Callers that wait for the cluster's id. Each takes the id, or why it gets none. */
  readonly #waiters = new Set<(id: ClusterId | undefined, error?: unknown) => void>()
  #clusterId: ClusterId | undefined
  #leader: Connection | undefined
  /** The answers of the latest leader, by admin method. Its configuration changes only with a restart, which ends the connection. */
  readonly #names = new Map<string, Promise<readonly string[] | Refusal>>()
  #running: readonly Txid[] = []
  #waits: WaitListener | undefined
  #retryTimer: Timer | undefined
  #lastId = 0
  #isClosed = false

  /** @param onOrder handles PREPARE, decisions and questions, if this process is a participant */
  constructor(options: CoordinatorConnectionsOptions, onOrder: CoordinatorEvents['onOrder'] = () => {}) {
    const { clock, random } = options
    this.#options = options
    this.#clusterId = options.clusterId
    this.#acks = new AckQueue(clock)
    this.recovery = new FleetRecovery((method, timeoutMs) => this.#askLeader(method, timeoutMs), clock)
    this.#fleet = new CoordinatorConnections(options, {
      onCluster: (clusterId) => this.#clusterFound(clusterId),
      onLeader: (connection) => {
        this.#leader = connection
        if (connection !== undefined) this.#names.clear()
        this.#requests.switchTo(connection)
        this.#acks.switchTo(connection)
      },
      onUp: (connection) => {
        if (this.#running.length > 0) connection.send({ kind: 'running', txids: this.#running })
      },
      // Followers name a new leader before it has applied its term's first entry. Until then the leader drops ACKs.
      onServing: (connection) => this.#acks.switchTo(connection),
      onReply: (message, connection) => this.#requests.onReply(message, connection),
      onOrder,
      onDenied: (error) => this.#denied(error),
      waits: { condemned: (victim) => this.#waits?.condemned(victim) },
    })
    this.#requests = new RequestTable({
      clock,
      random,
      describe: () => this.#fleet.describe(),
      onNotLeader: (refused, from) => this.#fleet.noteLeader(refused.leader, from),
    })
  }

  /** @throws CoordinatorUnavailableError after `timeoutMs`; the reason of `signal`; RequestRefusedError, ConcordatClosedError */
  clusterId(options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined }): Promise<ClusterId> {
    if (this.#clusterId !== undefined) return Promise.resolve(this.#clusterId)
    if (this.#isClosed) return Promise.reject(new ConcordatClosedError())
    if (options.signal?.aborted === true) return Promise.reject(options.signal.reason)
    this.connect()
    return this.#awaitCluster(options.timeoutMs, options.signal)
  }

  commit(request: CommitRequest): Promise<Reply> {
    const { clusterId, txid, timeoutMs, answerMs = timeoutMs, branches, trace } = request
    const requestId = this.#nextId()
    return this.#requests.submit({ kind: 'commit', requestId, clusterId, txid, timeoutMs, branches, trace }, answerMs)
  }

  abort(request: AbortRequest, timeoutMs: number): Promise<Reply> {
    const { clusterId, txid, participant, branches } = request
    const requestId = this.#nextId()
    return this.#requests.submit({ kind: 'abort', requestId, clusterId, txid, participant, branches }, timeoutMs)
  }

  inquire(request: InquireRequest, timeoutMs: number): Promise<Reply> {
    const { clusterId, txid, settle } = request
    const requestId = this.#nextId()
    return this.#requests.submit({ kind: 'inquire', requestId, clusterId, txid, settle }, timeoutMs)
  }

  claim(request: ClaimRequest, timeoutMs: number): Promise<ClaimReply> {
    if (this.#isClosed) return Promise.reject(new ConcordatClosedError())
    return this.#requests.submit({ kind: 'claim', requestId: this.#nextId(), ...request }, timeoutMs)
  }

  tenantServers(timeoutMs: number): Promise<readonly string[] | Refusal> {
    return this.#namesOf('tenants.servers', timeoutMs)
  }

  configuredDatabases(timeoutMs: number): Promise<readonly string[] | Refusal> {
    return this.#namesOf('databases', timeoutMs)
  }

  describe(): string {
    return this.#fleet.describe()
  }

  ack(txid: Txid, branches: readonly BranchId[]): void {
    if (this.#isClosed) return
    this.connect()
    this.#acks.add(txid, branches)
  }

  /** Connects, so that the first report of a wait finds a leader. */
  listen(listener: WaitListener): void {
    this.#waits = listener
    this.connect()
  }

  /** Sends to the present leader. Without a leader the message is dropped, because `LockWaitReporter` soon repeats it. */
  waiting(transactions: readonly WaitingTransaction[]): void {
    this.#leader?.send({ kind: 'waiting', transactions })
  }

  /** Sends to every coordinator, so that the next leader does not presume these transactions aborted. */
  running(txids: readonly Txid[]): void {
    this.#running = txids
    for (const connection of this.#fleet.connections()) connection.send({ kind: 'running', txids })
  }

  /** Sends the lock waits of a key-value store to the present leader. */
  lockWaits(waits: readonly TransactionWait[]): void {
    this.#leader?.send({ kind: 'lockWaits', waits })
  }

  /**
   * Reports a branch that ended against the decision. If the report is lost, the leader repeats the decision, and that causes another one.
   */
  heuristic(txid: Txid, branch: BranchId, found: 'committed' | 'aborted' | 'none'): void {
    this.#leader?.send({ kind: 'heuristic', txid, branch, found })
  }

  /** Closes every connection. Requests that were sent end with OUTCOME_PENDING. A second call has no effect. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#retryTimer !== undefined) this.#options.clock.cancel(this.#retryTimer)
    this.recovery.close()
    this.#requests.close()
    this.#acks.flush()
    for (const waiter of this.#waiters) waiter(undefined, new ConcordatClosedError())
    this.#fleet.close()
  }

  /** Every request calls it. A participant calls it earlier, because coordinators send requests to it. */
  connect(): void {
    if (this.#retryTimer !== undefined || this.#isClosed) return
    this.#retryTimer = this.#options.clock.every(RETRY_MS, () => this.#retry())
    this.#fleet.start()
  }

  #nextId(): number {
    this.connect()
    return ++this.#lastId
  }

  #namesOf(method: string, timeoutMs: number): Promise<readonly string[] | Refusal> {
    if (this.#isClosed) return Promise.reject(new ConcordatClosedError())
    return this.#names.getOrInsertComputed(method, () => this.#askNames(method, timeoutMs))
  }

  async #askNames(method: string, timeoutMs: number): Promise<readonly string[] | Refusal> {
    const answer = await this.#askLeader(method, timeoutMs)
    if (typeof answer === 'string') return JSON.parse(answer) as readonly string[]
    this.#names.delete(method)
    // The request changes nothing, so no outcome is pending.
    return answer.retryable ? { ...answer, code: 'NOT_LEADER' } : answer
  }

  /** Sends an admin request without parameters. @returns the answer as JSON */
  async #askLeader(method: string, timeoutMs: number): Promise<string | Refusal> {
    if (this.#isClosed) return refusal('SHUTTING_DOWN', undefined, 'this client was closed')
    const requestId = this.#nextId()
    const answer = await this.#requests.submit({ kind: 'admin', requestId, method, json: '{}' }, timeoutMs)
    return answer.kind === 'adminResult' ? answer.json : answer
  }

  #retry(): void {
    if (this.#acks.isWaiting) this.#acks.flush()
    const isLeaderNeeded = this.#requests.size + this.#waiters.size + this.#running.length > 0 || this.#acks.isWaiting
    if (!isLeaderNeeded) return
    this.#fleet.reportMissedLeader()
    this.#fleet.dialNow()
  }

  #awaitCluster(timeoutMs: number, signal: AbortSignal | undefined): Promise<ClusterId> {
    return new Promise((resolve, reject) => {
      const { clock } = this.#options
      const waiter = (id: ClusterId | undefined, error?: unknown): void => {
        this.#waiters.delete(waiter)
        clock.cancel(deadline)
        signal?.removeEventListener('abort', cancel)
        if (id === undefined) reject(error)
        else resolve(id)
      }
      const cancel = (): void => waiter(undefined, signal?.reason)
      const deadline = clock.after(timeoutMs, () => waiter(undefined, this.#unavailable(timeoutMs)))
      signal?.addEventListener('abort', cancel, { once: true })
      this.#waiters.add(waiter)
    })
  }

  #clusterFound(clusterId: ClusterId): void {
    this.#clusterId = clusterId
    for (const waiter of this.#waiters) waiter(clusterId)
  }

  /** Later requests wait for the next attempt to connect, which may succeed. */
  #denied({ message }: Error): void {
    const denial = refusal('ACCESS_DENIED', undefined, message)
    this.#requests.refuseAll(denial)
    for (const waiter of this.#waiters) waiter(undefined, new RequestRefusedError(denial))
  }

  #unavailable(timeoutMs: number): CoordinatorUnavailableError {
    const { lastError } = this.#fleet
    return new CoordinatorUnavailableError(
      `no coordinator answered within ${Math.round(timeoutMs)} ms (${this.#fleet.describe()}); check the addresses and that they run`,
      lastError === undefined ? undefined : { cause: lastError },
    )
  }
}
