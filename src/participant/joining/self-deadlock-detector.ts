import { type Clock, type Logger, Sampler, type Txid, toError } from '../../base/index.ts'
import { type JoinedTransaction, TransactionAbortedError } from '../../client/index.ts'

/** A statement that is still running at the next check may be waiting for a lock. */
const CHECK_EVERY_MS = 250

type WorkingBranch = JoinedTransaction['branches'][number]

export interface SelfDeadlockDetectorParts {
  readonly calls: () => Iterable<JoinedTransaction>
  readonly clock: Clock
  readonly logger: Logger
}

/**
 * Finds calls that wait for a lock of another call of the same transaction in this process. They would wait until the
 * deadline, and no other process can detect it: to the database the other session is idle, and to the coordinators both
 * are one transaction. The waiting call is aborted and its statement cancelled.
 */
export class SelfDeadlockDetector extends Sampler {
  readonly #parts: SelfDeadlockDetectorParts
  /** The running statement of each branch at the last check. */
  readonly #seen = new WeakMap<WorkingBranch, number>()

  constructor(parts: SelfDeadlockDetectorParts) {
    super(parts.clock, CHECK_EVERY_MS)
    this.#parts = parts
    this.start()
  }

  async sample(): Promise<void> {
    for (const call of this.#parts.calls()) {
      if (call.phase !== 'working') continue
      for (const waiting of call.branches) if (this.#isLong(waiting)) await this.#examine(call, waiting)
    }
  }

  /** Whether the same statement was already running at the last check. */
  #isLong(working: WorkingBranch): boolean {
    const statement = working.session?.underWay
    const isLong = statement !== undefined && this.#seen.get(working) === statement
    if (statement !== undefined) this.#seen.set(working, statement)
    return isLong
  }

  async #examine(call: JoinedTransaction, { resource, session: opened }: WorkingBranch): Promise<void> {
    const session = opened?.sessionId
    const holders = this.#sessionsBeside(call, resource.name)
    if (session === undefined || holders.length === 0) return
    const statement = opened?.underWay
    try {
      const waits = (await resource.lockWaits?.list([session])) ?? []
      const wait = waits.find((each) => each.session === session && each.blockers.some((by) => holders.includes(by)))
      // The statement may have ended during the query.
      if (wait === undefined || opened?.underWay !== statement) return
      const why = waitsForItself(call.txid, resource.name)
      call.abortWith(why)
      this.#parts.logger.warn(
        { txid: call.txid, err: why },
        'aborted a joined call that waited for a lock of its own transaction',
      )
      // A late cancel must not hit another transaction in this session, so the session is closed afterwards.
      opened?.closeAtEnd?.()
      await resource.lockWaits?.cancel(wait)
    } catch (thrown) {
      const what = { resource: resource.name, err: toError(thrown) }
      this.#parts.logger.debug(what, 'can’t check whether a call waits for its own transaction')
    }
  }

  /** Sessions of the transaction's other calls that keep their locks while this call runs. */
  #sessionsBeside(call: JoinedTransaction, database: string): readonly string[] {
    const others = [...this.#parts.calls()].filter((other) => other !== call && other.txid === call.txid)
    return others
      .filter((other) => other.phase === 'joined')
      .flatMap(({ branches }) => branches)
      .filter(({ resource, phase }) => resource.name === database && phase === 'open')
      .flatMap(({ session }) => session?.sessionId ?? [])
  }
}

function waitsForItself(txid: Txid, participant: string): TransactionAbortedError {
  const what = `a call waited in "${participant}" for a lock that another call of the same transaction holds until it ends, so the transaction was aborted; change the same rows in one call only`
  return new TransactionAbortedError(what, {
    txid,
    reason: 'deadlock',
    participant,
    retryable: false,
    cause: undefined,
  })
}
