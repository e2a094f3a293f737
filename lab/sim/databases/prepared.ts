import type { Gid } from '../../../src/base/index.ts'
import type { PhaseTwoVerb, SettleResult } from '../../../src/databases/sql/index.ts'
import type { EngineRules } from './engine.ts'
import type { DatabaseObserver, MarkCallback } from './host.ts'
import { DatabaseRefusedError } from './refusal.ts'
import type { StoreTransaction } from './store/index.ts'

/** A prepared branch in its database. */
export interface PreparedTransaction {
  readonly gid: Gid
  /** By the server's wall clock. */
  readonly preparedMs: number
  /** Undefined when it wrote nothing and its session is gone: then only its name is left. */
  tx: StoreTransaction | undefined
  /** The only session that may end the branch, if the engine restricts that. */
  owner: object | undefined
  /** True while a session is ending it. */
  isSettling: boolean
}

export interface PreparedParts {
  readonly rules: EngineRules
  readonly preparedMax: number
  readonly observer: DatabaseObserver
  readonly mark: MarkCallback
  readonly end: (tx: StoreTransaction, verb: PhaseTwoVerb) => void
}

/**
 * The prepared branches of one database, and which sessions may end them.
 *
 * 1. A gid names at most one of them, and there are at most `preparedMax`.
 * 2. They survive the end of their session and crashes. A branch without writes may not.
 * 3. At most one session ends a branch at a time.
 */
export class PreparedTransactions {
  readonly #parts: PreparedParts
  readonly #all = new Map<string, PreparedTransaction>()

  constructor(parts: PreparedParts) {
    this.#parts = parts
  }

  get all(): Iterable<PreparedTransaction> {
    return this.#all.values()
  }

  get(gid: string): PreparedTransaction | undefined {
    return this.#all.get(gid)
  }

  /** @throws DatabaseRefusedError: roll back the transaction */
  add(gid: Gid, tx: StoreTransaction, session: object, preparedMs: number): void {
    const { rules, preparedMax, observer, mark } = this.#parts
    if (this.#all.has(gid)) throw new DatabaseRefusedError('gidTaken')
    if (this.#all.size >= preparedMax) {
      mark('database: no place is left for a prepared branch')
      throw new DatabaseRefusedError('preparedFull')
    }
    tx.isPrepared = true
    const owner = rules.sessionsOwnBranches ? session : undefined
    this.#all.set(gid, { gid, tx, preparedMs, owner, isSettling: false })
    observer.prepared(gid)
  }

  /** Commits or rolls back. Other sessions find the branch busy during `pause`. */
  async settle(
    gid: Gid,
    verb: PhaseTwoVerb,
    session: object,
    pause: () => Promise<void> | undefined,
  ): Promise<SettleResult['kind']> {
    const branch = this.#all.get(gid)
    if (branch === undefined) return 'unknownGid'
    if (branch.isSettling || (branch.owner !== undefined && branch.owner !== session)) {
      this.#parts.mark(
        `database: a prepared branch is busy, ${branch.isSettling ? 'being ended' : 'its session lives'}`,
      )
      return 'busy'
    }
    branch.isSettling = true
    await pause()
    // False after a crash during the pause: then the branch is prepared again, and no session receives this answer.
    return branch.isSettling ? this.#end(branch, verb) : 'busy'
  }

  /** The session is gone, so any other session may end the branches that it prepared. */
  disown(session: object): void {
    for (const branch of this.#all.values()) {
      if (branch.owner !== session) continue
      branch.owner = undefined
      this.#parts.mark('database: a prepared branch outlives its session')
      this.#dropEmpty(branch)
    }
  }

  /** The server's process has died, and every session with it. */
  crash(): void {
    for (const branch of this.#all.values()) {
      branch.owner = undefined
      branch.isSettling = false
      this.#dropEmpty(branch)
      if (branch.tx === undefined) this.#all.delete(branch.gid)
    }
    if (this.#all.size > 0) this.#parts.mark('database: prepared branches survive a crash')
  }

  #end(branch: PreparedTransaction, verb: PhaseTwoVerb): SettleResult['kind'] {
    const { observer, mark, end } = this.#parts
    this.#all.delete(branch.gid)
    if (branch.tx === undefined) {
      mark('database: a prepared branch that wrote nothing was lost with its session')
      return verb === 'COMMIT' ? 'unknownGid' : 'done'
    }
    end(branch.tx, verb)
    observer.ended(branch.gid, verb === 'COMMIT' ? 'committed' : 'aborted')
    return 'done'
  }

  #dropEmpty(branch: PreparedTransaction): void {
    const { rules, end, observer } = this.#parts
    if (!rules.emptyBranchesVanish || branch.tx === undefined || branch.tx.undos.length > 0) return
    end(branch.tx, 'ROLLBACK')
    branch.tx = undefined
    observer.emptied(branch.gid)
  }
}
