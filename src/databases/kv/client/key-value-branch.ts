import { type Txid, toError } from '../../../base/index.ts'
import { refuseForeignWrite } from '../../sql/index.ts'
import type { KvValue } from '../constraints/index.ts'
import type { ScanOptions, ScanResult } from '../engine/branch.ts'
import type { KvAnswer, KvStatement } from '../wire/index.ts'
import { type KvConnection, KvConnectionLostError } from './channel.ts'
import { branchEnded, branchLost, KvError } from './errors.ts'
import { checkedStatement, scanStatement, statementResult } from './statements.ts'

/**
 * A transaction's branch at a key-value store, returned by `tx.enlist(kv(…))`. Reads and writes lock their keys
 * until the transaction ends. Concurrent calls run one after the other, in order.
 *
 * Any error rolls back the branch, and the transaction can only abort.
 */
export class KeyValueBranch {
  readonly txid: Txid
  readonly #participant: string
  readonly #connection: KvConnection
  #busy = 0
  #calls = 0
  #poisonedBy: Error | undefined
  #ended: string | undefined

  /** @internal Created by `tx.enlist`. */
  constructor(participant: string, txid: Txid, connection: KvConnection) {
    this.#participant = participant
    this.txid = txid
    this.#connection = connection
  }

  /** The value of a key, or undefined. @throws KvError */
  async get(key: string): Promise<KvValue | undefined> {
    return statementResult.value(await this.#run({ kind: 'get', key }))
  }

  /**
   * A page of entries, sorted by the bytes of their keys (UTF-8); continue at `next`. Locks the whole range.
   * @throws KvError
   */
  async scan(options: Omit<ScanOptions, 'bytes'> = {}): Promise<ScanResult> {
    return statementResult.page(await this.#run(scanStatement(options)))
  }

  /** @throws KvError */
  async put(key: string, value: KvValue): Promise<void> {
    await this.#run({ kind: 'put', key, value })
  }

  /** @throws KvError */
  async delete(key: string): Promise<void> {
    await this.#run({ kind: 'delete', key })
  }

  /** Adds to a number and resolves to the sum. A missing key counts as 0. @throws KvError */
  async add(key: string, amount: number): Promise<number> {
    return statementResult.value(await this.#run({ kind: 'add', key, amount })) as number
  }

  /**
   * Sets the key to `value` if its value is `expected`; undefined means a missing key. Resolves to whether it was
   * set. If not, the branch will vote abort. @throws KvError
   */
  async compareAndSet(key: string, expected: KvValue | undefined, value: KvValue | undefined): Promise<boolean> {
    return statementResult.flag(await this.#run({ kind: 'compareAndSet', key, expected, value }))
  }

  /** The first error, after which the branch can only abort. @internal */
  get poisonedBy(): Error | undefined {
    if (this.#poisonedBy === undefined && this.#ended === undefined && !this.#connection.isOpen) {
      this.#poisonedBy = branchLost(this.#participant, this.txid, undefined)
    }
    return this.#poisonedBy
  }

  /** Whether a call is running. At the end of the callback, that means a missing await. @internal */
  get isBusy(): boolean {
    return this.#busy > 0
  }

  /** The number of the running call, from 1; undefined if none is running. @internal */
  get underWay(): number | undefined {
    return this.#busy > 0 ? this.#calls - this.#busy + 1 : undefined
  }

  /** Refuses all further calls. @internal */
  end(why: string): void {
    this.#ended ??= why
  }

  /** Rolls the branch back. @returns whether it certainly never commits @internal */
  async abort(): Promise<boolean> {
    this.end('was rolled back')
    // The participant rolls back by itself when the connection ends.
    if (!this.#connection.isOpen) return true
    try {
      const { kind } = await this.#connection.call({ kind: 'abort', txid: this.txid })
      return kind === 'done'
    } catch {
      return !this.#connection.isOpen
    }
  }

  /** One-phase commit. @throws KvConnectionLostError if the outcome is unknown, KvError if it was not sent @internal */
  async commit(): Promise<KvAnswer> {
    this.end('has ended')
    // The branch ended with its connection.
    if (!this.#connection.isOpen) throw branchLost(this.#participant, this.txid, undefined)
    return this.#connection.call({ kind: 'commit', txid: this.txid })
  }

  async #run(statement: KvStatement): Promise<KvAnswer> {
    this.#checkOpen()
    const isWrite = statement.kind !== 'get' && statement.kind !== 'scan'
    const refusal = isWrite ? refuseForeignWrite(this.#participant, this.txid) : undefined
    if (refusal !== undefined) throw refusal
    this.#busy += 1
    this.#calls += 1
    try {
      const answer = await this.#connection.call({
        kind: 'work',
        txid: this.txid,
        statement: checkedStatement(statement),
      })
      if (answer.kind === 'refused') throw new KvError(this.#participant, answer, { txid: this.txid })
      return answer
    } catch (thrown) {
      const error =
        thrown instanceof KvConnectionLostError ? branchLost(this.#participant, this.txid, thrown) : toError(thrown)
      this.#poisonedBy ??= error
      throw error
    } finally {
      this.#busy -= 1
    }
  }

  #checkOpen(): void {
    if (this.#ended !== undefined) throw branchEnded(this.#participant, this.txid, this.#ended)
    const cause = this.#poisonedBy
    if (cause !== undefined)
      throw branchEnded(this.#participant, this.txid, 'was rolled back because of an error', cause)
  }
}
