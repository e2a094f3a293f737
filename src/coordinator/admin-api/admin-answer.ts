import type { NodeId } from '../../base/index.ts'
import type { Guard } from '../ledger/index.ts'

/** The answer to a request of the command line. */
export type AdminAnswer =
  | { readonly kind: 'result'; readonly json: string }
  | {
      readonly kind: 'refused'
      readonly code: string
      readonly message: string
      readonly retryable: boolean
      readonly leader: NodeId | undefined
    }

/** The guarded span of txids; null without a guard. */
export interface GuardAnswer {
  readonly guard: Guard | null
}

export interface TransferAnswer {
  readonly leader: number
  /** The node was already the leader. */
  readonly already?: true
}

/** The answer to `backup.begin`. */
export interface BackupBegin {
  readonly id: string
  readonly cluster: string
  readonly index: number
  readonly takenAtMs: number
}

/** The next bytes, in base64; null at the end. */
export interface BackupPiece {
  readonly data: string | null
}
