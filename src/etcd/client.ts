import type { Clock } from '../base/index.ts'
import type { TlsOptions } from '../transport/index.ts'
import { type AnswerStream, GrpcConnection } from './grpc-connection.ts'
import { GrpcError, GrpcStatus } from './grpc-error.ts'
import {
  decodeLeaseTtl,
  decodeMemberStatus,
  decodeTransactionResult,
  decodeWatchResponse,
  encodeCompaction,
  encodeLease,
  encodeLeaseGrant,
  encodeTransaction,
  encodeWatch,
  type MemberStatus,
  type OperationResult,
  type Range,
  type Transaction,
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

/** How long one member may take for an answer before the client tries the next one. */
const ANSWER_MS_MAX = 1_000
/** The same for a page of some MiB over a slow network. The other calls notice sooner that the member is silent. */
const PAGE_MS_MAX = 20_000

export interface EtcdPlace {
  /** `http:` or `https:` URLs of the members' client ports. */
  readonly endpoints: readonly string[]
  readonly tls?: TlsOptions | undefined
}

/**
 * A client of one etcd cluster. All calls use one connection, to one member. When that member is silent or unreachable,
 * the client drops the connection, which also ends the watches on it, and turns to the next member.
 *
 * It repeats nothing: only the caller knows whether a request may be carried out twice.
 */
export class EtcdClient {
  readonly #place: EtcdPlace
  readonly #clock: Clock
  /** Which member is next. Coordinators start at different ones. */
  #turn: number
  #connection: GrpcConnection | undefined
  #isClosed = false

  constructor(place: EtcdPlace, clock: Clock, firstTurn = 0) {
    this.#place = place
    this.#clock = clock
    this.#turn = firstTurn
  }

  /** @throws GrpcError */
  async transact(transaction: Transaction): Promise<TransactionResult> {
    return decodeTransactionResult(await this.#call(KV_TXN, encodeTransaction(transaction)))
  }

  /** Reads a page of large values, which may take longer than other calls. @throws GrpcError */
  async readPage(ranges: readonly Range[]): Promise<readonly OperationResult[]> {
    const request = encodeTransaction({ success: ranges })
    return decodeTransactionResult(await this.#call(KV_TXN, request, PAGE_MS_MAX)).results
  }

  /** Watches a range of keys. @param onEnd called once when the watch is over, unless the caller closed it */
  watch(range: WatchRange, onResponse: (response: WatchResponse) => void, onEnd: (error: Error) => void): AnswerStream {
    const onMessage = (message: Buffer) => onResponse(decodeWatchResponse(message))
    return this.#connected().stream(WATCH, encodeWatch(range), { onMessage, onEnd })
  }

  /** @returns the granted time to live in seconds, which may be longer than requested */
  async grantLease(lease: number, ttlSeconds: number): Promise<number> {
    return decodeLeaseTtl(await this.#call(LEASE_GRANT, encodeLeaseGrant(lease, ttlSeconds)))
  }

  /** @returns the seconds until it ends; 0 if it has ended */
  async keepLeaseAlive(lease: number): Promise<number> {
    return decodeLeaseTtl(await this.#call(LEASE_KEEP_ALIVE, encodeLease(lease)))
  }

  async revokeLease(lease: number): Promise<void> {
    await this.#call(LEASE_REVOKE, encodeLease(lease))
  }

  /** Drops the history before `revision`. What the keys contain now stays. */
  async compact(revision: number): Promise<void> {
    await this.#call(KV_COMPACT, encodeCompaction(revision))
  }

  /** Asks the member to which this client is connected. */
  async memberStatus(): Promise<MemberStatus> {
    return decodeMemberStatus(await this.#call(STATUS, Buffer.alloc(0)))
  }

  close(): void {
    this.#isClosed = true
    this.#connection?.close()
  }

  async #call(path: string, request: Buffer, timeoutMs = ANSWER_MS_MAX): Promise<Buffer> {
    const connection = this.#connected()
    try {
      return await connection.call(path, request, timeoutMs)
    } catch (error) {
      if (isMembersFault(error) && this.#connection === connection) this.#leave()
      throw error
    }
  }

  #connected(): GrpcConnection {
    if (this.#isClosed) throw new GrpcError(GrpcStatus.unavailable, 'the connection to etcd was closed by this process')
    if (this.#connection?.isUsable !== true) {
      const { endpoints, tls } = this.#place
      const endpoint = endpoints[this.#turn % endpoints.length]!
      this.#turn++
      this.#connection = new GrpcConnection(endpoint, tls, this.#clock)
    }
    return this.#connection
  }

  #leave(): void {
    this.#connection?.close()
    this.#connection = undefined
  }
}

/** Another member may answer where this one is silent or has no leader. */
function isMembersFault(error: unknown): boolean {
  return error instanceof GrpcError && !error.isRefusal
}
