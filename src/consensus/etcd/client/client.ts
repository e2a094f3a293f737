import type { Clock } from '../../../base/index.ts'
import type { TlsOptions } from '../../../protocol/wire/index.ts'
import { AdaptiveTimeout, TIMEOUT_MS_MAX } from './adaptive-timeout.ts'
import type { ResponseStream } from './grpc-connection.ts'
import { GrpcError, GrpcStatus } from './grpc-error.ts'
import { type GrpcCallOptions, MemberConnection } from './member-connection.ts'
import {
  decodeLeaseTtl,
  decodeMemberStatus,
  decodeTransactionResult,
  decodeWatchResponse,
  type EtcdMemberStatus,
  type EtcdTransaction,
  encodeCompaction,
  encodeLease,
  encodeLeaseGrant,
  encodeTransaction,
  encodeWatch,
  type OperationResult,
  type RangeRequest,
  type TransactionResult,
  type WatchRange,
  type WatchResponse,
} from './messages.ts'

const KV_TXN = '/etcdserverpb.KV/Txn'
const KV_COMPACT = '/etcdserverpb.KV/Compact'
const LEASE_GRANT = '/etcdserverpb.Lease/LeaseGrant'
const LEASE_KEEP_ALIVE = '/etcdserverpb.Lease/LeaseKeepAlive'
const LEASE_REVOKE = '/etcdserverpb.Lease/LeaseRevoke'
const WATCH = '/etcdserverpb.Watch/Watch'
const STATUS = '/etcdserverpb.Maintenance/Status'

export interface EtcdEndpoints {
  /** `http:` or `https:` URLs of the members' client ports. */
  readonly endpoints: readonly string[]
  readonly tls?: TlsOptions | undefined
}

interface ClientOptions {
  /** The index of the endpoint to try first. */
  readonly firstEndpoint?: number
  /** A fixed timeout for each call, instead of the adaptive one. */
  readonly timeoutMs?: number
}

/**
 * A client of one etcd cluster. All calls use one connection, to one member. When that member fails, the client
 * abandons the connection, which also ends the watches on it, and fails over to the next member.
 *
 * It never retries: only the caller knows whether a request is idempotent.
 */
export class EtcdClient {
  readonly timeout: AdaptiveTimeout
  readonly #target: EtcdEndpoints
  readonly #clock: Clock
  readonly #timeoutMs: number | undefined
  /** Counts the connections, to choose the endpoints round-robin. */
  #turn: number
  /** The last one is in use. The others are abandoned, and wait for late answers. */
  #connections: MemberConnection[] = []
  #isClosed = false

  constructor(target: EtcdEndpoints, clock: Clock, { firstEndpoint = 0, timeoutMs }: ClientOptions = {}) {
    this.timeout = new AdaptiveTimeout(clock)
    this.#target = target
    this.#clock = clock
    this.#timeoutMs = timeoutMs
    this.#turn = firstEndpoint
  }

  /** @throws GrpcError */
  async transact(transaction: EtcdTransaction): Promise<TransactionResult> {
    return decodeTransactionResult(await this.#call(KV_TXN, encodeTransaction(transaction)))
  }

  /**
   * Reads a page of large values, which may take long. Other calls notice sooner if the member is silent.
   *
   * @throws GrpcError
   */
  async readPage(ranges: readonly RangeRequest[]): Promise<readonly OperationResult[]> {
    const request = encodeTransaction({ success: ranges })
    return decodeTransactionResult(await this.#call(KV_TXN, request, { timeoutMs: TIMEOUT_MS_MAX })).results
  }

  /** Watches a range of keys. @param onEnd called once when the watch is over, unless the caller closed it */
  watch(
    range: WatchRange,
    onResponse: (response: WatchResponse) => void,
    onEnd: (error: Error) => void,
  ): ResponseStream {
    const onMessage = (message: Buffer) => onResponse(decodeWatchResponse(message))
    return this.#connected().stream(WATCH, encodeWatch(range), { onMessage, onEnd })
  }

  /** @returns the granted time to live in seconds, which may be longer than requested */
  async grantLease(lease: number, ttlSeconds: number): Promise<number> {
    return decodeLeaseTtl(await this.#call(LEASE_GRANT, encodeLeaseGrant(lease, ttlSeconds)))
  }

  /**
   * @param onAnswer receives the seconds until the lease ends, or 0 if it has ended. It is also called for an answer
   *   that arrives after the call has timed out.
   */
  async keepLeaseAlive(lease: number, onAnswer?: (seconds: number) => void): Promise<void> {
    await this.#call(LEASE_KEEP_ALIVE, encodeLease(lease), {
      kind: 'exchange',
      onAnswer: (answer) => onAnswer?.(decodeLeaseTtl(answer)),
    })
  }

  async revokeLease(lease: number): Promise<void> {
    await this.#call(LEASE_REVOKE, encodeLease(lease))
  }

  /** Drops the history before `revision`. Current values are not affected. */
  async compact(revision: number): Promise<void> {
    await this.#call(KV_COMPACT, encodeCompaction(revision))
  }

  /** The status of the member to which this client is connected. */
  async memberStatus(): Promise<EtcdMemberStatus> {
    return decodeMemberStatus(await this.#call(STATUS, Buffer.alloc(0)))
  }

  close(): void {
    this.#isClosed = true
    for (const connection of this.#connections) connection.close()
  }

  #call(path: string, request: Buffer, options?: GrpcCallOptions): Promise<Buffer> {
    return this.#connected().call(path, request, { timeoutMs: this.#timeoutMs, ...options })
  }

  #connected(): MemberConnection {
    if (this.#isClosed) throw new GrpcError(GrpcStatus.unavailable, 'the connection to etcd was closed by this process')
    const current = this.#connections.at(-1)
    if (current?.isUsable === true) return current
    const { endpoints, tls } = this.#target
    const endpoint = endpoints[this.#turn++ % endpoints.length]!
    const next = new MemberConnection(endpoint, tls, this.#clock, this.timeout)
    this.#connections = [...this.#connections.filter(({ isOpen }) => isOpen), next]
    return next
  }
}
