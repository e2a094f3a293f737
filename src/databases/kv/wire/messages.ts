import type { Txid } from '../../../base/index.ts'
import type { KvValue } from '../constraints/index.ts'

/** An operation on keys. */
export type KvStatement =
  | { readonly kind: 'get'; readonly key: string }
  | {
      readonly kind: 'scan'
      readonly from: string | undefined
      readonly to: string | undefined
      readonly prefix: string | undefined
      readonly limit: number | undefined
    }
  | { readonly kind: 'put'; readonly key: string; readonly value: KvValue }
  | { readonly kind: 'delete'; readonly key: string }
  | { readonly kind: 'add'; readonly key: string; readonly amount: number }
  | {
      readonly kind: 'compareAndSet'
      readonly key: string
      readonly expected: KvValue | undefined
      readonly value: KvValue | undefined
    }

/** A request of an application to a key-value store. */
export type KvRequest =
  /** Opens a branch, which ends with this connection unless it has voted. `ticket`: see protocol/branch-ticket.ts. */
  | { readonly kind: 'begin'; readonly ticket: string }
  /** A statement in a branch of this connection. */
  | { readonly kind: 'work'; readonly txid: Txid; readonly statement: KvStatement }
  /** A statement that is its own transaction. The caller chooses the txid, so that it can ask for the outcome. */
  | { readonly kind: 'alone'; readonly txid: Txid; readonly statement: KvStatement }
  /** One-phase commit of a transaction whose only branch is on this connection. */
  | { readonly kind: 'commit'; readonly txid: Txid }
  /** Rolls back a branch of this connection. */
  | { readonly kind: 'abort'; readonly txid: Txid }
  /**
   * Asks for the outcome of a one-phase transaction after its answer was lost. If it has not committed yet, this
   * fences it, so that it never commits.
   */
  | { readonly kind: 'settle'; readonly txid: Txid }
  /** Asks why a branch voted abort. */
  | { readonly kind: 'explain'; readonly txid: Txid }
  /** For operators. */
  | { readonly kind: 'status' }

/**
 * Whether a request may wait for locks or take them. All other requests end transactions or only read state. Waiting
 * work depends on them, so it must never block them, however much there is of it.
 */
export function isWork({ kind }: KvRequest): boolean {
  return kind === 'begin' || kind === 'work' || kind === 'alone'
}

/** The request was refused and changed nothing. If it belonged to a branch, that branch is rolled back. */
export interface KvRefusal {
  readonly kind: 'refused'
  /** A stable code, see docs/reference/errors.md. */
  readonly code: string
  readonly message: string
  readonly retryable: boolean
}

export interface KvEntry {
  readonly key: string
  readonly value: KvValue
}

/** The answer to a request. */
export type KvAnswer =
  | { readonly kind: 'done' }
  /** For get: the value, or undefined. For add: the sum. */
  | { readonly kind: 'value'; readonly value: KvValue | undefined }
  /** For compareAndSet. */
  | { readonly kind: 'flag'; readonly flag: boolean }
  | { readonly kind: 'page'; readonly entries: readonly KvEntry[]; readonly next: string | undefined }
  /** For settle. `unknown`: the transaction is in doubt, or its outcome is forgotten. */
  | { readonly kind: 'outcome'; readonly outcome: KvOutcome }
  /** For status: JSON. */
  | { readonly kind: 'text'; readonly text: string }
  | KvRefusal

export type KvOutcome = 'committed' | 'aborted' | 'unknown'
