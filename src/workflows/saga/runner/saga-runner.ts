import type { Timer } from '../../../base/index.ts'
import { IDLE_MS } from '../execution/event-waits.ts'
import { SagaRun } from '../execution/saga-run.ts'
import type { Runnable, SagaEnd, SagaHistory, SagaRow } from '../journal/saga-rows.ts'
import type { SagaCode } from '../saga.ts'
import { ConcurrencySlots, type Slot } from './concurrency-slots.ts'
import { Heartbeat, SILENT_MS } from './heartbeat.ts'
import { JournalWatch } from './journal-watch.ts'
import type { RunnerBase, SagaRunParts } from './runner-parts.ts'
import { SuspendedSagas } from './suspended-sagas.ts'

/** How often a runner polls for sagas that it was not notified of. */
const POLL_MS = 1_000
/**
 * The maximum number of concurrent takeovers. Each needs a session, and may block until a dead runner's last step is
 * decided.
 */
const TAKES_MAX = 8
/** A heartbeat age that no runner reaches, which disables takeover by timeout. */
const NEVER_MS = 2 ** 40

export interface SagaRunnerParts extends RunnerBase {
  /** The maximum number of sagas that it works on at a time. */
  readonly concurrency: number
  readonly codeOf: (name: string) => SagaCode | undefined
  readonly names: () => readonly string[]
  /** Keeps a session of the journal's pool free for the heartbeat, until the returned function is called. */
  readonly reserveSession: () => (() => void) | undefined
  /** For `everyCrash`: called after a takeover. */
  readonly onTaken?: ((saga: SagaRow) => void) | undefined
}

/** Runs the sagas that this process began, wakes waiting sagas that are due, and takes over those of dead runners. */
export class SagaRunner {
  readonly #parts: SagaRunnerParts & SagaRunParts
  readonly #slots: ConcurrencySlots
  readonly #suspended: SuspendedSagas
  readonly #running = new Map<string, { readonly run: SagaRun; readonly over: Promise<SagaEnd | undefined> }>()
  /** The inserts in flight, perhaps several for one saga. A poll may see their rows before the response arrives. */
  readonly #beginning = new Set<{ readonly key: string }>()
  readonly #heartbeat: Heartbeat
  readonly #watch: JournalWatch
  #timer: Timer | undefined
  #polling: Promise<void> | undefined
  /** Whether another poll was requested during the current one. */
  #shouldPollAgain = false
  /** Whether sagas may be waiting for a free slot. */
  #hasBacklog = false
  /** Releases the heartbeat's reserved session. Defined while any saga is running. */
  #endReservation: (() => void) | undefined
  #isClosed = false
  #closing: Promise<void> | undefined
  /** Releases the hold on the event loop, so that the process can exit. */
  #release: (() => void) | undefined

  constructor(parts: SagaRunnerParts) {
    this.#slots = new ConcurrencySlots(parts.concurrency, () => this.#hasBacklog && this.look())
    this.#parts = { ...parts, slots: this.#slots, onReplaced: () => this.#heartbeat.wasReplaced() }
    this.#suspended = new SuspendedSagas(parts)
    this.#heartbeat = new Heartbeat(parts, () => this.look())
    this.#watch = new JournalWatch(parts, () => parts.names().map((name) => this.#runnable(name)))
  }

  get id(): string {
    return this.#parts.runner
  }

  /** Whether it was started, and not closed. */
  get isStarted(): boolean {
    return this.#timer !== undefined && !this.#isClosed
  }

  async start(): Promise<void> {
    if (this.#timer !== undefined) return
    const { clock } = this.#parts
    await this.#watch.announce()
    await this.#heartbeat.announce()
    if (this.#timer !== undefined || this.#isClosed) return
    this.#heartbeat.start()
    this.#watch.start((error) => this.#warn(error))
    this.#timer = clock.every(POLL_MS, () => {
      this.look()
      void this.#suspended.confirmDue()
    })
    // Keep an otherwise idle process alive while it waits for sagas.
    this.#release = clock.hold?.()
    this.look()
  }

  /** Polls now for sagas that have no live runner. */
  look(): void {
    if (!this.isStarted) return
    if (this.#polling !== undefined) {
      // The current poll may already have missed the caller's saga.
      this.#shouldPollAgain = true
      return
    }
    this.#shouldPollAgain = false
    this.#polling = this.#poll().finally(() => {
      this.#polling = undefined
      if (this.#shouldPollAgain) this.look()
    })
  }

  /**
   * Begins a saga, and runs it if a slot is free. Otherwise the next runner with a free slot runs it.
   *
   * @param insert inserts the row with the given owner, or with none; returns undefined if the saga exists
   */
  async begin(
    name: string,
    id: string,
    insert: (runner: string | undefined) => Promise<SagaHistory | undefined>,
  ): Promise<void> {
    if (this.isStarted && this.#slots.admits(name)) {
      const call = { key: keyOf({ name, id }) }
      this.#beginning.add(call)
      return this.#startRun(name, () => insert(this.id)).finally(() => this.#beginning.delete(call))
    }
    this.#hasBacklog = true
    if ((await insert(undefined)) !== undefined) this.look()
  }

  /**
   * Reserves a slot while `claim` makes this runner the saga's owner, then runs the saga. After `close()` the saga is
   * left for other runners to take over.
   */
  async #startRun(name: string, claim: () => Promise<SagaHistory | undefined>, idleMs = IDLE_MS): Promise<void> {
    const slot: Slot = { name, isFailing: false }
    // Without a free slot, the saga waits for one before its first attempt.
    void this.#slots.acquire(slot)
    let isRunning = false
    try {
      const history = await claim()
      const code = this.#parts.codeOf(name)
      if (history === undefined || code === undefined || this.#isClosed || this.#running.has(keyOf(history.row))) return
      this.#run(new SagaRun(this.#parts, history, code, slot, idleMs), history.row, slot)
      isRunning = true
    } finally {
      if (!isRunning) this.#slots.leave(slot)
    }
  }

  #run(run: SagaRun, row: SagaRow, slot: Slot): void {
    const key = keyOf(row)
    this.#suspended.delete(key)
    this.#endReservation ??= this.#parts.reserveSession()
    const over = run.finish().then((isOver) => {
      this.#running.delete(key)
      if (this.#running.size === 0) {
        this.#endReservation?.()
        this.#endReservation = undefined
      }
      this.#slots.leave(slot)
      const { waits } = run
      if (!isOver) this.look()
      else if (waits.unconfirmed !== undefined && !this.#isClosed) this.#suspended.add(key, waits.unconfirmed)
      void waits.resumed.fired.then(() => this.#resume({ ...row, epoch: run.epoch }, waits.idleMs))
      return run.outcome
    })
    this.#running.set(key, { run, over })
  }

  /**
   * Called when the function of a suspended saga turns out to be still active. Runs the saga again with a longer idle
   * time, unless another run has taken it.
   */
  async #resume(row: SagaRow, idleMs: number): Promise<void> {
    if (this.#isClosed || this.#running.has(keyOf(row))) return
    this.#suspended.delete(keyOf(row))
    await this.#startRun(row.name, () => this.#take(row), idleMs).catch((error) => this.#warn(error))
  }

  /** Resolves when the saga is no longer running in this runner. @returns its outcome, if it ended here */
  ended(name: string, id: string): Promise<SagaEnd | undefined> {
    return this.#running.get(keyOf({ name, id }))?.over ?? Promise.resolve(undefined)
  }

  /** The error that a saga in this runner is currently retrying, if any. */
  failureOf(name: string, id: string): Error | undefined {
    return this.#running.get(keyOf({ name, id }))?.run.failure
  }

  /** Waits for the running steps, then deregisters so that other runners take over its sagas immediately. */
  close(limitMs: number): Promise<void> {
    this.#closing ??= this.#close(limitMs)
    return this.#closing
  }

  async #close(limitMs: number): Promise<void> {
    this.#stopTaking()
    if (this.#timer === undefined) return
    // Heartbeats continue meanwhile. Otherwise another runner would take the sagas over and repeat these steps.
    await Promise.all([...this.#running.values()].map(({ run }) => run.close(limitMs)))
    await this.#leave().catch((error) => this.#warn(error))
  }

  /**
   * For `everyCrash`: lets other runners take over its sagas immediately, as if its heartbeats had timed out.
   *
   * @param isKilled if false, this runner keeps working on them, like a process that was only paused
   */
  async vanish(isKilled: boolean): Promise<void> {
    this.#stopTaking()
    if (isKilled) for (const { run } of this.#running.values()) run.halt()
    await this.#leave()
  }

  #stopTaking(): void {
    this.#isClosed = true
    this.#suspended.clear()
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    this.#release?.()
  }

  /** Deregisters before it awaits the last poll, which may be blocked on a lock and must not delay other runners. */
  async #leave(): Promise<void> {
    const { journal, runner } = this.#parts
    const watching = this.#watch.stop()
    await this.#heartbeat.stop()
    await journal.runPlain((send) => journal.leave(send, runner)).finally(() => Promise.all([this.#polling, watching]))
  }

  async #poll(): Promise<void> {
    const { journal, runner, names } = this.#parts
    try {
      const all = names()
      const wanted = all.filter((name) => this.#slots.admits(name)).map((name) => this.#runnable(name))
      const room = Math.min(this.#slots.free, Number.MAX_SAFE_INTEGER)
      const { isSteady, dead } = this.#heartbeat
      const { mine, free } = await journal.runPlain(async (send) => {
        const mine = await journal.ofRunner(send, runner)
        if (wanted.length === 0) return { mine, free: [] as SagaRow[] }
        const abandoned = await journal.abandoned(send, wanted, isSteady ? SILENT_MS : NEVER_MS, room, dead)
        return { mine, free: [...abandoned, ...(await journal.due(send, wanted, room))].slice(0, room) }
      })
      this.#hasBacklog = free.length >= room || wanted.length < all.length
      // These were begun or taken over by a statement whose response was lost.
      const lost = mine.filter((saga) => !this.#running.has(keyOf(saga)))
      for (const saga of mine) {
        if (saga.cancelled !== undefined) this.#running.get(keyOf(saga))?.run.cancel(saga.cancelled)
      }
      for (const { name, id } of lost) {
        const row = await journal.runPlain((send) => journal.find(send, name, id))
        if (row?.runner === runner && (row.state === 'running' || row.state === 'turning')) free.push(row)
      }
      await this.#takeAll(free)
    } catch (error) {
      this.#warn(error)
    }
  }

  #runnable(name: string): Runnable {
    return { name, version: this.#parts.codeOf(name)?.options.version ?? 0 }
  }

  async #takeAll(free: readonly SagaRow[]): Promise<void> {
    const left = free.values()
    const takeSome = async (): Promise<void> => {
      for (const row of left) {
        if (this.#isClosed || this.#running.has(keyOf(row)) || !this.#parts.names().includes(row.name)) continue
        // A takeover would fence off the run that `begin` is about to start, and repeat its first step.
        const isOwnNewRow = row.runner === this.id && row.epoch === 1
        if (isOwnNewRow && [...this.#beginning].some(({ key }) => key === keyOf(row))) continue
        // New sagas may have filled the slots. But a saga that this runner owns must run here: no other runner takes
        // it.
        if (this.#slots.admits(row.name) || row.runner === this.id) {
          await this.#startRun(row.name, () => this.#take(row)).catch((error) => this.#warn(error))
          continue
        }
        this.#hasBacklog = true
        // Sagas with other names may be queued behind these.
        this.#shouldPollAgain ||= this.#slots.free > 0
      }
    }
    await Promise.all(Array.from({ length: Math.min(TAKES_MAX, free.length) }, takeSome))
  }

  /** @returns undefined if another runner won the race */
  async #take(row: SagaRow): Promise<SagaHistory | undefined> {
    const { journal, runner } = this.#parts
    const history = await journal.takeOver(row, runner, this.#runnable(row.name).version)
    if (history !== undefined) this.#parts.onTaken?.(row)
    // The old runner may have ended the saga since `row` was read.
    const isOpen = history?.row.state === 'running' || history?.row.state === 'turning'
    return isOpen && history.row.epoch === row.epoch + 1 ? history : undefined
  }

  #warn(error: unknown): void {
    this.#parts.failures.warn('the saga runner could not access its journal; it will retry', error)
  }
}

function keyOf({ name, id }: { readonly name: string; readonly id: string }): string {
  return `${name}#${id}`
}
