import type { Clock, Logger, Timer } from '../../../base/index.ts'
import type { Send } from '../../../databases/sql/index.ts'
import { outside } from '../../../databases/sql/index.ts'
import { FailureLog } from '../../sql-tables/index.ts'
import type { PublishFailure } from '../storage/outbox-meta.ts'
import type { OutboxTable } from '../storage/outbox-table.ts'
import type { WaitingRow } from '../storage/rows.ts'
import { Backlog } from './backlog.ts'
import { CommitGate } from './commit-gate.ts'
import { Delivery, type Publish } from './delivery.ts'
import type { OtherBranches } from './other-branches.ts'
import { PublisherLease } from './publisher-lease.ts'
import { Retries } from './retries.ts'

export interface PublisherParts {
  readonly table: OutboxTable
  readonly publish: Publish
  readonly branches: OtherBranches
  readonly clock: Clock
  readonly logger: Logger
  /** Identifies this process in the lease. */
  readonly id: string
}

/** How often a process polls for messages that it was not notified of. */
const POLL_MS = 500
/** How often it checks that a poll which finds nothing can see every row. */
const CHECK_MS = 5_000
/** The shortest time between two searches for orphaned marks. */
const SWEEP_MS = 60_000

/** Publishes the pending messages of an outbox while this process holds the lease. */
export class Publisher {
  readonly #parts: PublisherParts
  readonly #send: Send
  readonly #lease: PublisherLease
  readonly #gate: CommitGate
  readonly #retries = new Retries()
  readonly #backlog: Backlog
  readonly #delivery: Delivery
  readonly #failures: FailureLog
  #timer: Timer | undefined
  #polling: Promise<void> | undefined
  #shouldPollAgain = false
  #closing: Promise<void> | undefined
  #recording: Promise<void> | undefined
  /** Whether held messages may have been removed from the table since the last check. */
  #areHoldsStale = false
  /** Whether the key table may have rows that are no longer needed. */
  #hasUsedKeys = false
  #hasPublished = false
  #sweptMs = Number.NEGATIVE_INFINITY
  #checkedMs = Number.NEGATIVE_INFINITY
  /** Releases the hold on the event loop, so that the process can exit. */
  #release: (() => void) | undefined

  constructor(parts: PublisherParts) {
    const { table, publish, branches, clock, logger, id } = parts
    const send = table.sendInTime(clock)
    const retries = this.#retries
    const lease = new PublisherLease({ meta: table.meta, send, clock, id })
    const gate = new CommitGate({ branches, clock, logger, onOpen: () => this.poll() })
    const backlog = new Backlog({ table, send, gate, retries })
    const onPublished = (rows: readonly WaitingRow[]): void => {
      this.#hasPublished = true
      this.#hasUsedKeys ||= rows.some(({ key }) => key !== undefined)
    }
    const onFailure = (failure: PublishFailure): void => this.#record(failure)
    this.#parts = parts
    this.#send = send
    this.#failures = new FailureLog(clock, logger)
    this.#lease = lease
    this.#gate = gate
    this.#backlog = backlog
    this.#delivery = new Delivery({ backlog, retries, lease, publish, clock, logger, onPublished, onFailure })
  }

  get isStarted(): boolean {
    return this.#timer !== undefined && !this.#isClosed
  }

  start(): void {
    if (this.#isClosed) return
    const { clock } = this.#parts
    this.#timer ??= clock.every(POLL_MS, () => this.refresh())
    // Keep an otherwise idle process alive while it waits for messages.
    this.#release ??= clock.hold?.()
    this.poll()
  }

  /** Polls for messages now. */
  poll(): void {
    if (!this.isStarted) return
    if (this.#polling !== undefined) {
      this.#shouldPollAgain = true
      return
    }
    this.#polling = outside(() => this.#publishAll()).finally(() => {
      this.#polling = undefined
      if (!this.#shouldPollAgain) return
      this.#shouldPollAgain = false
      this.poll()
    })
  }

  /** Like `poll`, after a message may have been deleted or set aside. */
  refresh(): void {
    this.#areHoldsStale = true
    this.poll()
  }

  /** Records that this process saw every branch of a transaction commit, which saves a query to the coordinators. */
  complete(txid: string): void {
    if (this.isStarted) this.#gate.complete(txid)
  }

  /** Waits for the batch in flight, then releases the lease so that another process takes over immediately. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  get #isClosed(): boolean {
    return this.#closing !== undefined
  }

  async #close(): Promise<void> {
    if (this.#timer === undefined) return
    this.#parts.clock.cancel(this.#timer)
    await this.#polling
    await this.#recording
    this.#gate.close()
    await this.#lease.leave().catch((error: unknown) => this.#warn(error, 'could not end its lease'))
    this.#release?.()
  }

  async #publishAll(): Promise<void> {
    try {
      await this.#checkVisible()
      await this.#backlog.finishRemoval()
      await this.#checkHolds()
      if (this.#isPaused) return
      // The lease holder publishes right away. Other processes check for work first, because acquiring the lease is a
      // write.
      if (!this.#lease.isFresh && !(await this.#hasWork())) return await this.#cleanUp()
      while (!this.#isClosed && !this.#isPaused && (this.#lease.isFresh || (await this.#lease.take()))) {
        if (!(await this.#delivery.step())) return await this.#cleanUp()
        await this.#checkHolds()
      }
    } catch (error) {
      // A process that can't see every row must leave the lease to one that can.
      this.#checkedMs = Number.NEGATIVE_INFINITY
      this.#warn(error, 'could not use its tables; it will retry')
    }
  }

  async #checkVisible(): Promise<void> {
    const { table, clock } = this.#parts
    if (clock.monotonicMs() - this.#checkedMs < CHECK_MS) return
    await table.assertVisible(this.#send)
    this.#checkedMs = clock.monotonicMs()
  }

  get #isPaused(): boolean {
    return this.#retries.isPaused(this.#parts.clock.monotonicMs())
  }

  async #hasWork(): Promise<boolean> {
    return this.#retries.due(this.#parts.clock.monotonicMs()) !== undefined || this.#backlog.hasNew()
  }

  async #checkHolds(): Promise<void> {
    if (!this.#areHoldsStale) return
    this.#areHoldsStale = false
    await this.#backlog.forgetMissing()
  }

  /**
   * Runs when nothing is ready to publish. Leftover rows are harmless, so errors are ignored: MariaDB before 10.6 has
   * no SKIP LOCKED.
   */
  async #cleanUp(): Promise<void> {
    const { table, clock } = this.#parts
    if (this.#hasUsedKeys) this.#hasUsedKeys = await table.removeKeys(this.#send).catch(() => false)
    if (!this.#hasPublished || clock.monotonicMs() - this.#sweptMs < SWEEP_MS) return
    this.#hasPublished = false
    this.#sweptMs = clock.monotonicMs()
    await table.removeOrphanedMarks(this.#send).catch(() => {})
  }

  /** Only the console reads the record, so publishing does not wait for it, and goes on without the INSERT privilege. */
  #record(failure: PublishFailure): void {
    const recorded = (): void => {
      this.#recording = undefined
    }
    this.#recording ??= this.#parts.table.meta.recordFailure(this.#send, failure).then(recorded, recorded)
  }

  #warn(error: unknown, what: string): void {
    this.#failures.warn(`the outbox ${what}`, error)
  }
}
