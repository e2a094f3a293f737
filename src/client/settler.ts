import { type Clock, type ClusterId, hit, type Logger, type Txid, toError, waitAtMost } from '../base/index.ts'
import type { CoordinatorClient } from '../coordinator/index.ts'
import type { Decision } from '../txn/index.ts'
import type { Background } from './background.ts'
import type { Branch } from './branches/branch.ts'
import { DatabaseBranch, databasesIn } from './branches/database-branch.ts'
import { DEFAULTS } from './defaults.ts'

/** A transaction's branches, and the cluster that decides it. */
export interface TransactionBranches {
  readonly clusterId: ClusterId
  readonly txid: Txid
  readonly branches: readonly Branch[]
  /** Whether a called service may have joined without a report. Such a service asks the coordinators for the outcome. */
  readonly mayBeJoined: boolean
}

export interface SettlerParts {
  readonly coordinators: Pick<CoordinatorClient, 'abort' | 'ack'>
  readonly background: Background
  readonly clock: Clock
  readonly logger: Logger
}

/** `giveUp`: another attempt would not help, so the client leaves the branch to the coordinators' resolver. */
type Attempt = 'done' | 'retry' | 'giveUp'

/** After this many attempts (about 40 s) the client leaves a branch to the coordinators' resolver. */
const ATTEMPTS_MAX = 12

/**
 * Ends branches: with phase two after a decision, or with a rollback before one. While the caller waits, it tries each branch once. It
 * retries the unfinished ones in the background, and leaves the rest to the coordinators' resolver.
 */
export class Settler {
  readonly #coordinators: SettlerParts['coordinators']
  readonly #background: Background
  readonly #clock: Clock
  readonly #logger: Logger

  constructor(parts: SettlerParts) {
    this.#coordinators = parts.coordinators
    this.#background = parts.background
    this.#clock = parts.clock
    this.#logger = parts.logger
  }

  /**
   * Phase two: sends COMMIT PREPARED or ROLLBACK PREPARED to every database. Resolves when each was tried once, or after 5 s. Never
   * rejects. The coordinators send the decision to services and key-value stores.
   *
   * Lock-only branches commit last, so the next owner of such a lock sees the rows that the other branches wrote. Branches with
   * messages commit last too, so that readers of a message find the other rows.
   */
  async finish({ txid, branches }: Pick<TransactionBranches, 'txid' | 'branches'>, decision: Decision): Promise<void> {
    const open = databasesIn(branches).filter(({ phase }) => phase !== 'ended')
    // Branches that end while the caller waits share one ACK. A later one sends its own.
    const ended: DatabaseBranch[] = []
    let isCallerWaiting = true
    const end = async (branch: DatabaseBranch): Promise<void> => {
      hit('client.branch.before-settle', txid)
      const result = await this.#attempt(txid, branch, decision)
      if (result === 'retry') this.#retry(txid, branch, decision)
      if (result !== 'done') return
      hit('client.branch.settled', txid)
      if (isCallerWaiting) ended.push(branch)
      else this.#acknowledge(txid, [branch])
    }
    const isLast = (branch: DatabaseBranch): boolean =>
      decision === 'commit' && (branch.isLast || branch.session?.onlyLocks === true)
    const last = open.filter(isLast)
    const first = Promise.all(open.filter((branch) => !isLast(branch)).map(end))
    const endLast = async (): Promise<unknown> => {
      await waitAtMost(this.#clock, DEFAULTS.settleWaitMs, first)
      return Promise.all([first, ...last.map(end)])
    }
    const all = last.length === 0 ? first : endLast()
    this.#background.track(all)
    await waitAtMost(this.#clock, DEFAULTS.settleWaitMs, all)
    isCallerWaiting = false
    this.#acknowledge(txid, ended)
  }

  /**
   * Rolls back all branches of a transaction that no coordinator was asked to decide. Resolves as `finish` does. Never rejects.
   *
   * If a branch may stay prepared, because its rollback failed or its vote is unknown, the client reports the abort to the coordinators.
   * Then the abort is durable, and the resolver ends the branch even if this process dies. The client also reports branches of services,
   * because the coordinators send them the abort, and of key-value stores that did not answer the client's rollback.
   */
  async rollBack(tx: TransactionBranches): Promise<void> {
    const { txid, branches } = tx
    hit('client.rollback.before', txid)
    const all = Promise.all(
      branches.map((branch): Promise<unknown> | undefined => {
        if (branch.hasEnded === true) return undefined
        const mayBePrepared = branch instanceof DatabaseBranch && branch.phase !== 'open'
        return mayBePrepared ? this.#attempt(txid, branch, 'abort') : branch.rollBackUnprepared?.()
      }),
    )
    this.#background.track(all)
    await waitAtMost(this.#clock, DEFAULTS.settleWaitMs, all)
    hit('client.rollback.after', txid)
    const left = branches.filter(({ hasEnded }) => hasEnded !== true)
    if (left.length > 0 || tx.mayBeJoined) this.#reportAbort(tx, left)
    for (const branch of databasesIn(left)) if (branch.phase !== 'ended') this.#retry(txid, branch, 'abort')
  }

  /** Closes the sessions of branches in doubt. In MariaDB the resolver can't end a branch while its session lives. */
  handOver(branches: readonly Branch[]): void {
    for (const { phase, opening } of databasesIn(branches)) {
      if (phase !== 'ended') this.#background.track(opening.then((session) => session.handOver()))
    }
  }

  #acknowledge(txid: Txid, branches: readonly DatabaseBranch[]): void {
    if (branches.length === 0) return
    // Sorted, so that a seed of the simulator always gives the same trace.
    const numbers = branches.map(({ branchId }) => branchId).sort((a, b) => a - b)
    this.#coordinators.ack(txid, numbers)
  }

  #reportAbort({ clusterId, txid }: TransactionBranches, left: readonly Branch[]): void {
    const databases = databasesIn(left)
    const branches = left.map(({ record }) => record)
    const request = { clusterId, txid, participant: databases[0]?.resource.name, branches }
    this.#background.repeat({ txid, work: 'abort' }, async () => {
      const reply = await this.#coordinators.abort(request, DEFAULTS.outcomeTimeoutMs)
      if (reply.kind === 'refused') {
        if (reply.retryable) return false
        this.#logger.warn(
          { txid, code: reply.code },
          'the coordinators refused to record an abort; they presume it anyway',
        )
        return true
      }
      // These branches ended before the coordinators knew the transaction. For the others, `#retry` sends the ACK.
      this.#acknowledge(
        txid,
        databases.filter(({ phase }) => phase === 'ended'),
      )
      return true
    })
  }

  #retry(txid: Txid, branch: DatabaseBranch, decision: Decision): void {
    const what = { txid, resource: branch.resource.name, decision }
    const attempt = async (): Promise<boolean> => {
      const result = await this.#attempt(txid, branch, decision)
      if (result === 'done') this.#acknowledge(txid, [branch])
      return result !== 'retry'
    }
    this.#background.repeat(what, attempt, { attemptsMax: ATTEMPTS_MAX, onGivenUp: () => this.handOver([branch]) })
  }

  async #attempt(txid: Txid, branch: DatabaseBranch, decision: Decision): Promise<Attempt> {
    const what = { txid, resource: branch.resource.name, decision }
    try {
      const result = await branch.settle(decision)
      if (result.kind !== 'unproven') return result.kind === 'done' ? 'done' : 'retry'
      this.#logger.warn(
        { ...what, found: result.found },
        'the database no longer lists a prepared branch and has no evidence of its outcome; the coordinators’ resolver takes over',
      )
      return 'giveUp'
    } catch (thrown) {
      this.#logger.warn({ ...what, err: toError(thrown) }, 'a branch could not be finished yet')
      return 'retry'
    }
  }
}
