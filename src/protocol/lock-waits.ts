import type { BranchId, Txid } from '../base/index.ts'

/** A transaction that waits for a lock, with all branches in which its application works. */
export interface WaitingTransaction {
  readonly txid: Txid
  /**
   * The transaction can only abort, but keeps its sessions until its statements have ended. The coordinators may end
   * the sessions.
   */
  readonly isDying: boolean
  readonly branches: readonly WaitingBranch[]
}

export interface WaitingBranch {
  readonly branch: BranchId
  /** The database's or participant's name. */
  readonly participant: string
  /** The database's own id of the session; empty where the txid identifies it, or where it is unknown. */
  readonly session: string
  /** The number of the statement that has been waiting for a long time, from 1; 0 if there is none. */
  readonly statement: number
}

/** A database session that others wait for. */
export interface BlockingSession {
  /** The database's name. */
  readonly participant: string
  /** The database's own id of the session. */
  readonly session: string
}

/** One wait in a key-value store. */
export interface TransactionWait {
  readonly txid: Txid
  /** The id of this wait, unique in this participant. */
  readonly wait: number
  /** The transactions that hold the lock, or requested it earlier. */
  readonly blockers: readonly Txid[]
}

/** A transaction that must abort if this statement still waits. */
export interface DeadlockVictim extends Pick<WaitingTransaction, 'txid'> {
  readonly branch: WaitingTransaction['branches'][number]['branch']
  readonly statement: number
  /** A description of the cycle, for error messages. */
  readonly cycle: string
}

/**
 * Receives what the coordinators' deadlock detection asks of processes that run transactions. Never called during a
 * call of the client.
 */
export interface WaitListener {
  /** This transaction must abort. */
  condemned(verdict: DeadlockVictim): void
}
