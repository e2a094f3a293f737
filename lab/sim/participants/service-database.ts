import { type Clock, sleep } from '../../../src/base/index.ts'
import type { FoundState, Oracle } from '../oracle/index.ts'

/** The work of one call to a service: a change of an account's balance, or (amount 0) a read. */
export interface ServiceWork {
  readonly operation: string
  readonly account: number
  readonly amount: number
  /** Whether a read locks the account until the transaction's end. */
  readonly isLocked: boolean
}

/** The pending changes of one branch. */
interface PendingChanges {
  readonly txid: string
  readonly where: string
  readonly works: ServiceWork[]
  isPrepared: boolean
}

interface Lock {
  /** The branch that holds the lock for writing. */
  writer: string | undefined
  readonly readers: Set<string>
}

/** A branch, as handlers get it. */
export interface HandlerBranch {
  readonly gid: string
  readonly txid: string
  readonly branch: number
}

const LOOK_MS = 15

/**
 * The service's own database, which all its instances share: balances, and the pending changes of each gid. Every
 * change is durable at once, as docs/guides/services.md requires. Rows are locked until the end of the branch.
 */
export class ServiceDatabase {
  readonly #name: string
  readonly #oracle: Oracle
  readonly #fail: (check: string, what: string) => void
  readonly #balances: number[]
  readonly #effects: FoundState['effects'][number][] = []
  readonly #locks = new Map<number, Lock>()
  readonly #aside = new Map<string, PendingChanges>()
  readonly #committed = new Set<string>()

  constructor(
    name: string,
    accounts: number,
    openingBalance: number,
    oracle: Oracle,
    fail: (check: string, what: string) => void,
  ) {
    this.#name = name
    this.#oracle = oracle
    this.#fail = fail
    this.#balances = new Array(accounts).fill(openingBalance)
  }

  /**
   * Stores a call's pending changes, and returns the balance as the branch sees it.
   *
   * @throws Error when the account stays locked for `waitMs`, or its balance would fall below zero
   */
  async work(clock: Clock, branch: HandlerBranch, work: ServiceWork, waitMs: number): Promise<number> {
    const isWrite = work.amount !== 0
    const dueMs = clock.monotonicMs() + waitMs
    while ((isWrite || work.isLocked) && !this.#take(branch.gid, work.account, isWrite)) {
      if (clock.monotonicMs() >= dueMs) throw new Error(`account ${work.account} stays locked`)
      await sleep(clock, LOOK_MS)
    }
    const aside = this.#asideOf(branch)
    const balance = aside.works.reduce(
      (sum, { account, amount }) => (account === work.account ? sum + amount : sum),
      this.#balances[work.account]! + work.amount,
    )
    if (balance < 0) throw new Error(`account ${work.account} is short`)
    aside.works.push(work)
    return balance
  }

  /** @throws Error when the branch has no pending changes */
  prepare({ gid }: HandlerBranch): 'readOnly' | undefined {
    const aside = this.#aside.get(gid)
    if (aside === undefined) throw new Error('nothing was set aside')
    if (aside.works.every(({ amount }) => amount === 0)) {
      this.#drop(gid)
      return 'readOnly'
    }
    if (!aside.isPrepared) this.#oracle.branches.prepared(aside.txid, aside.where)
    aside.isPrepared = true
    return undefined
  }

  commit({ gid }: HandlerBranch): void {
    if (this.#committed.has(gid)) return
    const aside = this.#aside.get(gid)
    if (aside?.isPrepared !== true)
      return this.#fail('P1', `${this.#name} is told to commit ${gid}, and never voted so`)
    for (const { operation, account, amount } of aside.works) {
      if (amount === 0) continue
      this.#balances[account]! += amount
      this.#effects.push({ database: this.#name, operation, txid: aside.txid, account, amount })
    }
    this.#committed.add(gid)
    this.#drop(gid)
    this.#oracle.branches.ended(aside.txid, aside.where, 'committed')
  }

  /** Drops the pending changes. Committed changes stay. */
  abort({ gid }: HandlerBranch): void {
    const aside = this.#aside.get(gid)
    this.#drop(gid)
    if (aside?.isPrepared === true) this.#oracle.branches.ended(aside.txid, aside.where, 'aborted')
  }

  /** P7: an instance reports to the coordinators that the branch has ended, so they will not ask for it again. */
  acknowledged(gid: string): void {
    if (this.#aside.get(gid)?.isPrepared === true) {
      this.#fail('P7', `${this.#name} acknowledges a decision about ${gid} that it has not carried out`)
    }
  }

  found(): FoundState {
    const database = this.#name
    return {
      effects: this.#effects,
      accounts: this.#balances.map((balance, account) => ({ database, account, balance })),
    }
  }

  /** The locked accounts. */
  locked(): readonly string[] {
    return [...this.#locks].map(([account, { writer, readers }]) => {
      return `${this.#name}/${account} by ${writer ?? [...readers].join(' ')}`
    })
  }

  #asideOf({ gid, txid, branch }: HandlerBranch): PendingChanges {
    return this.#aside.getOrInsertComputed(gid, () => ({
      txid,
      where: `${this.#name}#${branch}`,
      works: [],
      isPrepared: false,
    }))
  }

  #take(gid: string, account: number, isWrite: boolean): boolean {
    const lock = this.#locks.get(account) ?? { writer: undefined, readers: new Set() }
    if (lock.writer !== undefined && lock.writer !== gid) return false
    if (isWrite && [...lock.readers].some((reader) => reader !== gid)) return false
    if (isWrite) lock.writer = gid
    else lock.readers.add(gid)
    this.#locks.set(account, lock)
    return true
  }

  #drop(gid: string): void {
    this.#aside.delete(gid)
    for (const [account, lock] of this.#locks) {
      if (lock.writer === gid) lock.writer = undefined
      lock.readers.delete(gid)
      if (lock.writer === undefined && lock.readers.size === 0) this.#locks.delete(account)
    }
  }
}
