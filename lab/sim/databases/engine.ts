import type { LockPolicy } from './store/index.ts'

export type Engine = 'postgres' | 'mariadb'

/** The differences between databases that matter to transactions. */
export interface EngineRules {
  /**
   * True: an error makes the whole transaction fail, and it can only be rolled back. False: only the statement is
   * undone.
   */
  readonly errorsFailAll: boolean
  /** True: while the session that prepared a branch lives, no other session can end the branch. */
  readonly sessionsOwnBranches: boolean
  /** True: a branch without writes votes `readOnly` and is not prepared. */
  readonly votesReadOnly: boolean
  /** True: a prepared branch without writes disappears when its session ends. */
  readonly emptyBranchesVanish: boolean
  /** True: the database remembers the outcome of each transaction, under a number that the branch notes. */
  readonly remembersOutcomes: boolean
  /** True: the list of prepared branches includes the time of PREPARE. */
  readonly tellsAge: boolean
  readonly victim: LockPolicy['victim']
}

export const ENGINES: Readonly<Record<Engine, EngineRules>> = {
  postgres: {
    errorsFailAll: true,
    sessionsOwnBranches: false,
    votesReadOnly: true,
    emptyBranchesVanish: false,
    remembersOutcomes: true,
    tellsAge: true,
    victim: 'waiter',
  },
  mariadb: {
    errorsFailAll: false,
    sessionsOwnBranches: true,
    votesReadOnly: false,
    emptyBranchesVanish: true,
    remembersOutcomes: false,
    tellsAge: false,
    victim: 'lightest',
  },
}
