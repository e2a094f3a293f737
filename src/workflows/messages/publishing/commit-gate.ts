import type { Logger } from '../../../base/index.ts'
import { type Clock, sleep, toError, waitAtMost } from '../../../base/index.ts'
import { UnsafeCallError } from '../../../databases/sql/index.ts'
import { headOf, type RowHead, type WaitingRow } from '../storage/rows.ts'
import type { OtherBranches, Uncommitted } from './other-branches.ts'

export interface CommitGateParts {
  readonly branches: OtherBranches
  readonly clock: Clock
  readonly logger: Logger
  /** Called when a held message becomes ready to publish. */
  readonly onOpen: () => void
}

/** How long a batch waits for its transactions before it is published without their messages. */
const BATCH_WAIT_MS = 100
const POLL_MS_MIN = 10
const POLL_MS_MAX = 1_000
const WARN_AFTER_MS = 8_000
const WARN_EVERY_MS = 60_000
/** The maximum number of concurrent status queries. Each may need a connection from the application's pools. */
const LANES = 8
/** The number of fully committed transactions to remember. */
const COMPLETE_MAX = 10_000

/** The messages of one transaction, or the legacy messages of one read. */
interface Wait {
  readonly txid: string | undefined
  readonly numbers: Set<number>
  readonly ended: PromiseWithResolvers<void>
  isOver: boolean
}

/**
 * Holds each message back until every branch of its transaction has committed. Polls in the background, so that other
 * messages are not delayed.
 */
export class CommitGate {
  readonly #parts: CommitGateParts
  readonly #byNumber = new Map<number, { readonly row: RowHead; readonly wait: Wait }>()
  readonly #byTxid = new Map<string, Wait>()
  readonly #held = new Map<number, RowHead>()
  readonly #complete = new Set<string>()
  readonly #lanes: Promise<unknown>[] = Array.from({ length: LANES }, () => Promise.resolve())
  #warnedMs = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(parts: CommitGateParts) {
    this.#parts = parts
  }

  /** The rows passed to `hold` that are still blocked. */
  get held(): readonly RowHead[] {
    return [...this.#held.values()]
  }

  /** All rows that the gate remembers. */
  get rows(): readonly RowHead[] {
    return Array.from(this.#byNumber.values(), ({ row }) => row)
  }

  /** Starts polling the transactions of newly read rows, and waits briefly for the results. */
  async admit(rows: readonly WaitingRow[]): Promise<void> {
    // Numbers are used again after the table was emptied.
    this.forget(rows.flatMap(({ number, id }) => ((this.#byNumber.get(number)?.row.id ?? id) === id ? [] : number)))
    const unknown = rows.filter(({ number }) => !this.#byNumber.has(number))
    const begun = [...this.#beginLegacy(unknown), ...unknown.flatMap((row) => this.#beginTxid(row))]
    if (begun.length === 0) return
    await waitAtMost(this.#parts.clock, BATCH_WAIT_MS, Promise.all(begun.map(({ ended }) => ended.promise)))
  }

  /** Whether an admitted row may be published. */
  isOpen(number: number): boolean {
    return this.#byNumber.get(number)?.wait.isOver ?? true
  }

  /** Adds an admitted row to `held`, unless it may be published. */
  hold(row: RowHead): void {
    if (!this.isOpen(row.number)) this.#held.set(row.number, headOf(row))
  }

  /** Records that every branch of a transaction has committed. */
  complete(txid: string): void {
    this.#complete.add(txid)
    if (this.#complete.size > COMPLETE_MAX) this.#complete.delete(this.#complete.values().next().value!)
    const wait = this.#byTxid.get(txid)
    if (wait !== undefined) this.#end(wait)
  }

  /** Drops rows that are no longer pending in the table. */
  forget(numbers: readonly number[]): void {
    for (const number of numbers) {
      const wait = this.#byNumber.get(number)?.wait
      this.#byNumber.delete(number)
      this.#held.delete(number)
      wait?.numbers.delete(number)
      if (wait?.numbers.size === 0) this.#end(wait)
    }
  }

  close(): void {
    this.#isClosed = true
  }

  #beginLegacy(rows: readonly WaitingRow[]): readonly Wait[] {
    const legacy = rows.filter(({ isLegacy }) => isLegacy)
    const ask = legacy.length > 0 ? this.#parts.branches.ofLegacy() : undefined
    if (ask === undefined) return []
    const wait = this.#begin(undefined, ask)
    for (const row of legacy) this.#add(wait, row)
    return [wait]
  }

  #beginTxid(row: WaitingRow): readonly Wait[] {
    const { txid } = row
    if (txid === undefined || this.#complete.has(txid)) return []
    const known = this.#byTxid.get(txid)
    const wait = known ?? this.#begin(txid, this.#parts.branches.of(txid))
    this.#byTxid.set(txid, wait)
    this.#add(wait, row)
    return known === undefined ? [wait] : []
  }

  #add(wait: Wait, row: RowHead): void {
    wait.numbers.add(row.number)
    this.#byNumber.set(row.number, { row: headOf(row), wait })
  }

  #begin(txid: string | undefined, ask: Uncommitted): Wait {
    const wait = { txid, numbers: new Set<number>(), ended: Promise.withResolvers<void>(), isOver: false }
    void this.#poll(wait, ask)
    return wait
  }

  async #poll(wait: Wait, ask: Uncommitted): Promise<void> {
    const { clock } = this.#parts
    const startMs = clock.monotonicMs()
    const isWanted = (): boolean => !wait.isOver && !this.#isClosed
    for (let pauseMs = POLL_MS_MIN; isWanted(); pauseMs = Math.min(POLL_MS_MAX, pauseMs * 2)) {
      const answer = await this.#inLane(async () => (isWanted() ? ask().catch(toError) : undefined))
      if (answer === undefined) return
      if (!(answer instanceof Error) && answer.length === 0)
        return wait.txid === undefined ? this.#end(wait) : this.complete(wait.txid)
      const needsAttention = answer instanceof UnsafeCallError || clock.monotonicMs() - startMs > WARN_AFTER_MS
      if (isWanted() && needsAttention) this.#warn(wait, answer)
      await sleep(clock, pauseMs)
    }
  }

  #inLane<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#lanes.shift()!.then(work)
    this.#lanes.push(result)
    return result
  }

  #end(wait: Wait): void {
    if (wait.isOver) return
    wait.isOver = true
    wait.ended.resolve()
    if (wait.txid !== undefined) this.#byTxid.delete(wait.txid)
    if ([...wait.numbers].filter((number) => this.#held.delete(number)).length > 0) this.#parts.onOpen()
  }

  #warn({ txid }: Wait, answer: readonly string[] | Error): void {
    const { clock, logger } = this.#parts
    if (clock.monotonicMs() - this.#warnedMs < WARN_EVERY_MS) return
    this.#warnedMs = clock.monotonicMs()
    const held = 'the outbox holds back messages, and later ones with their keys,'
    if (answer instanceof Error)
      logger.warn(
        { txid, err: answer },
        `${held} because it can't find out whether their transaction has committed everywhere`,
      )
    else
      logger.warn({ txid, participants: answer }, `${held} until a transaction has committed in ${answer.join(', ')}`)
  }
}
