import type { ClusterId } from '../../../base/index.ts'
import type { KvAnswer, KvRequest } from '../wire/index.ts'

/** One connection, or one session in this process. A branch belongs to the line that opened it. */
export interface KvLine {
  readonly isOpen: boolean
  /** The participant's cluster. */
  readonly clusterId: ClusterId
  /**
   * @throws LineLostError if the line ended before the answer: the outcome of the request is unknown
   * @throws KvError if the request was not sent
   */
  call(request: KvRequest): Promise<KvAnswer>
}

/** Opens lines to a key-value store. */
export interface KvChannel {
  /** Waits for an open line. @throws KvError (KV_UNAVAILABLE), or the reason of `signal` */
  line(timeoutMs: number, signal?: AbortSignal): Promise<KvLine>
  close(): Promise<void>
}

/** The line ended before the answer arrived. */
export class LineLostError extends Error {}
