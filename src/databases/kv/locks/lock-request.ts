import type { Txid } from '../../../base/index.ts'
import { overlap, type Span } from './span.ts'

export type LockMode = 'shared' | 'exclusive'

/** A lock as it is stored with a prepared branch, and restored from there. */
export interface HeldLock {
  readonly span: Span
  readonly mode: LockMode
}

/** The size of one or more locks. */
export interface LockSize {
  readonly locks: number
  /** Bytes of the spans' keys. */
  readonly bytes: number
}

/** A lock that is held or requested. */
export interface LockRequest extends HeldLock {
  readonly id: number
  readonly owner: Txid
  /** The position of this request among all requests. */
  readonly order: number
  /** Earlier requests that conflict with this one and still wait. This one never overtakes them. */
  readonly ahead: Set<LockRequest>
  /** The requests that have this one in `ahead`. */
  readonly behind: Set<LockRequest>
  /** The owners of conflicting locks, and the owners of the requests in `ahead`. */
  readonly blockers: Set<Txid>
}

/** A transaction that holds or requests locks. */
export interface Owner {
  /** Bytes of the spans in `held`. */
  bytes: number
  readonly held: Set<LockRequest>
  readonly waiting: Set<LockRequest>
}

/** Sorts requests by arrival. */
export function inOrder(a: LockRequest, b: LockRequest): number {
  return a.order - b.order
}

type Lock = HeldLock & { readonly owner: Txid }

/** Whether the two locks exclude each other. */
export function conflict(a: Lock, b: Lock): boolean {
  return a.owner !== b.owner && (a.mode === 'exclusive' || b.mode === 'exclusive') && overlap(a.span, b.span)
}
