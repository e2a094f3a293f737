import type { LedgerCommand } from '../../../src/coordinator/ledger/index.ts'
import type { Heard } from './answers.ts'
import type { Ended } from './branches.ts'
import type { Checker } from './checker.ts'
import { timeOf } from './claim-set.ts'
import type { LogHistory } from './log-history.ts'

/**
 * Checks all logs of a run together, including lost ones:
 *
 * - P2: all logs together have only one kind of decision on a transaction.
 * - P5: a log answers "aborted" only after its record, and "forgotten" only behind its watermark.
 * - P7: a branch is prepared only if a log owns its transaction.
 * - P8: a log answers "committed" only after its record, and no final answer contradicts a decision of any log.
 * - P9: a log accepts a request, presumes abort or answers "forgotten" only if the transaction was begun against it,
 *   and no other log has a decision that it lacks.
 */
export class LogChecks {
  readonly #checker: Checker
  readonly #logs: LogHistory[] = []

  constructor(checker: Checker) {
    this.#checker = checker
  }

  add(log: LogHistory): void {
    this.#logs.push(log)
  }

  /** The decision of any log. */
  decisionOf(txid: string): Ended | undefined {
    return this.#deciderOf(txid)?.decisionOf(txid)
  }

  /** A record is committed in `log`. */
  append(log: LogHistory, record: LedgerCommand): void {
    const isRequest = record.kind === 'commit' || record.kind === 'aborted' || record.kind === 'prepared'
    if (!isRequest || log.decisionOf(record.txid) !== undefined) return log.append(record)
    const { txid, kind } = record
    const earlier = this.decisionOf(txid)
    this.#judges(log, txid, `records "${kind}" for`)
    log.append(record)
    const decision = log.decisionOf(txid)
    if (earlier !== undefined && decision !== undefined && decision !== earlier)
      this.#checker.fail('P2', `${txid} is ${decision} in ${log.name}, and ${earlier} in another log`)
  }

  answered(log: LogHistory, txid: string, heard: Heard): void {
    const decision = log.decisionOf(txid)
    const what = `${log.name} answers "${heard}" for ${txid}`
    if (heard === 'forgotten') {
      if (decision === undefined) this.#judges(log, txid, 'answers "forgotten" for')
      if (timeOf(txid) >= log.watermarkMs) this.#checker.fail('P5', `${what}, which is not behind its watermark`)
    } else if ((heard === 'committed' || heard === 'aborted') && heard !== decision) {
      this.#checker.fail(heard === 'aborted' ? 'P5' : 'P8', `${what}, and its decision is ${decision ?? 'missing'}`)
    }
  }

  /** The resolver of `log` is about to end a branch. Without an abort record, a rollback relies on "forgotten". */
  resolves(log: LogHistory, txid: string, how: Ended): void {
    this.answered(log, txid, how === 'aborted' && log.decisionOf(txid) !== 'aborted' ? 'forgotten' : how)
  }

  prepared(txid: string): void {
    if (!this.#logs.some((log) => log.owns(txid))) this.#checker.fail('P7', `${txid} is prepared, and no log owns it`)
  }

  /** A client got a final answer, from any log or from its own rollback. Call it at the end. */
  told(txid: string, outcome: Ended): void {
    const decision = this.decisionOf(txid)
    if ((decision ?? 'aborted') !== outcome)
      this.#checker.fail('P8', `a client got "${outcome}" for ${txid}, and its decision is ${decision ?? 'missing'}`)
  }

  /** `log` acts on a transaction that it has not decided. */
  #judges(log: LogHistory, txid: string, action: string): void {
    const what = `${log.name} ${action} ${txid}`
    const decider = this.#deciderOf(txid)
    if (!log.owns(txid)) this.#checker.fail('P9', `${what}, which was not begun against it`)
    else if (decider !== undefined) this.#checker.fail('P9', `${what}, and lacks the decision of ${decider.name}`)
  }

  #deciderOf(txid: string): LogHistory | undefined {
    return this.#logs.find((log) => log.decisionOf(txid) !== undefined)
  }
}
