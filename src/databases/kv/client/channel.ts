import type { ClusterId } from '../../../base/index.ts'
import type { KvAnswer, KvRequest } from '../wire/index.ts'

/** One connection, or one session in this process. A branch belongs to the connection that opened it. */
export interface KvConnection {
  readonly isOpen: boolean
  /** The participant's cluster. */
  readonly clusterId: ClusterId
  /**
   * @throws KvConnectionLostError if the connection ended before the answer: the outcome of the request is unknown
   * @throws KvError if the request was not sent
   */
  call(request: KvRequest): Promise<KvAnswer>
}

/** Opens connections to a key-value store. */
export interface KvChannel {
  /** Waits for an open connection. @throws KvError (KV_UNAVAILABLE), or the reason of `signal` */
  connection(timeoutMs: number, signal?: AbortSignal): Promise<KvConnection>
  close(): Promise<void>
}

/** The connection ended before the answer arrived. */
export class KvConnectionLostError extends Error {}
