import { type Timer, toError } from '../../base/index.ts'
import { Heartbeat, SILENT_MS } from './heartbeat.ts'
import { VERSION_NOTE } from './journal/notes.ts'
import type { Runnable, SagaEnd, SagaHistory, SagaRow } from './journal/saga-rows.ts'
import { RestingSagas } from './resting-sagas.ts'
import type { SagaCode } from './saga.ts'
import { SagaRun } from './saga-run.ts'
import type { RunnerBase, SagaRunParts } from './saga-run-parts.ts'
import { IDLE_MS } from './saga-waits.ts'
import { type Slot, Slots } from './slots.ts'

/** How often a runner looks for sagas that it was not told of. */
const LOOK_MS = 1_000
/** How many sagas it takes over at the same time. Each needs a session, and may wait until a dead runner's last step is decided. */
const TAKES_MAX = 8
/** A silence that no runner has. */
const NEVER_MS = 2 ** 40

export interface SagaRunnerParts extends RunnerBase {
  /** How many sagas it works on at a time. */
  readonly concurrency: number
  readonly codeOf: (name: string) => SagaCode | undefined
  readonly names: () => readonly string[]
  /** Keeps a session of the journal's pool free for the heartbeat, until the returned function is called. */
  readonly reserveSession: () => (() => void) | undefined
  /** For `everyCrash`: it has taken a saga over. */
  readonly onTaken?: ((saga: SagaRow) => void) | undefined
}

/** Runs the sagas that this process began, and those of dead runners. */
export class SagaRunner {
  readonly #parts: SagaRunnerParts & SagaRunParts
  readonly #slots: Slots
  readonly #resting: RestingSagas
  readonly #running = new Map<string, { readonly run: SagaRun; readonly over: Promise<SagaEnd | undefined> }>()
  readonly #heartbeat: Heartbeat
  #timer: Timer | undefined
  #looking: Promise<void> | undefined
  /** Whether it was asked to look while it looked. */
  #isWanted = false
  /** Whether sagas may be waiting for room. */
  #hasBacklog = false
  /** Defined while it runs a saga. */
  #endReservation: (() => void) | undefined
  #isClosed = false
  #closing: Promise<void> | undefined
  /** Lets the process end. */
  #release: (() => void) | undefined

  constructor(parts: SagaRunnerParts) {
    this.#slots = new Slots(parts.concurrency, () => this.#hasBacklog && this.look())
    this.#parts = {
      ...parts,
      slots: this.#slots,
      onReplaced: () => this.#heartbeat.wasReplaced(),
      hasOlderRunners: () => this.#heartbeat.hasOlderRunners,
    }
    this.#resting = new RestingSagas(parts)
    this.#heartbeat = new Heartbeat(parts, () => this.look())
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
    await this.#heartbeat.announce()
    if (this.#timer !== undefined || this.#isClosed) return
    this.#heartbeat.start()
    this.#timer = clock.every(LOOK_MS, () => {
      this.look()
      void this.#resting.confirmDue()
    })
    // A process that does nothing else must not end while it waits for sagas.
    this.#release = clock.hold?.()
    this.look()
  }

  /** Looks for sagas without a living runner now. */
  look(): void {
    if (!this.isStarted) return
    if (this.#looking !== undefined) {
      // It may have passed the saga that this caller means.
      this.#isWanted = true
      return
    }
    this.#isWanted = false
    this.#looking = this.#look().finally(() => {
      this.#looking = undefined
      if (this.#isWanted) this.look()
    })
  }

  /**
   * Begins a saga, and runs it if there is a slot. Otherwise the next runner with one does.
   *
   * @param insert adds the row with this runner in it, or with none. Returns undefined when the saga exists
   */
  async begin(name: string, insert: (runner: string | undefined) => Promise<SagaHistory | undefined>): Promise<void> {
    if (this.isStarted && this.#slots.admits(name)) return this.#arrive(name, () => insert(this.id))
    this.#hasBacklog = true
    if ((await insert(undefined)) !== undefined) this.look()
  }

  /** Keeps a slot for a saga while `claim` writes this runner into its row, and then runs it. After `close()` others find it abandoned. */
  async #arrive(name: string, claim: () => Promise<SagaHistory | undefined>, idleMs = IDLE_MS): Promise<void> {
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
    this.#resting.delete(key)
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
      else if (waits.unconfirmed !== undefined && !this.#isClosed) this.#resting.add(key, waits.unconfirmed)
      void waits.resumed.fired.then(() => this.#resume({ ...row, epoch: run.epoch }, waits.idleMs))
      return run.outcome
    })
    this.#running.set(key, { run, over })
  }

  /** The function of a waiting saga has gone on. Unless another run has taken the saga, it runs again, with more patience. */
  async #resume(row: SagaRow, idleMs: number): Promise<void> {
    if (this.#isClosed || this.#running.has(keyOf(row))) return
    this.#resting.delete(keyOf(row))
    await this.#arrive(row.name, () => this.#take(row), idleMs).catch((error) => this.#warn(error))
  }

  /** Resolves when the saga does not run here. @returns its end, if it came here */
  ended(name: string, id: string): Promise<SagaEnd | undefined> {
    return this.#running.get(keyOf({ name, id }))?.over ?? Promise.resolve(undefined)
  }

  /** Why a saga that runs here does not get on. */
  failureOf(name: string, id: string): Error | undefined {
    return this.#running.get(keyOf({ name, id }))?.run.failure
  }

  /** Lets steps under way end, and leaves its sagas to other runners at once. */
  close(limitMs: number): Promise<void> {
    this.#closing ??= this.#close(limitMs)
    return this.#closing
  }

  async #close(limitMs: number): Promise<void> {
    this.#stopTaking()
    if (this.#timer === undefined) return
    // The heartbeat goes on meanwhile. Otherwise another runner would take the sagas, and repeat these steps.
    await Promise.all([...this.#running.values()].map(({ run }) => run.close(limitMs)))
    await this.#leave().catch((error) => this.#warn(error))
  }

  /**
   * For `everyCrash`: others may take its sagas at once, as if it had been silent for long.
   *
   * @param isKilled false: it goes on with them, like a process that was paused
   */
  async vanish(isKilled: boolean): Promise<void> {
    this.#stopTaking()
    if (isKilled) for (const { run } of this.#running.values()) run.halt()
    await this.#leave()
  }

  #stopTaking(): void {
    this.#isClosed = true
    this.#resting.clear()
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    this.#release?.()
  }

  /** The others don't wait for the last look, which may wait for a lock. */
  async #leave(): Promise<void> {
    const { journal, runner } = this.#parts
    await this.#heartbeat.stop()
    await journal.runPlain((send) => journal.leave(send, runner)).finally(() => this.#looking)
  }

  async #look(): Promise<void> {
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
      // These were begun or taken by a statement whose answer was lost.
      const lost = mine.filter((saga) => !this.#running.has(keyOf(saga)))
      for (const saga of mine) {
        if (saga.cancelled !== undefined) this.#running.get(keyOf(saga))?.run.cancel(saga.cancelled)
      }
      for (const { name, id } of lost) {
        const row = await journal.runPlain((send) => journal.look(send, name, id))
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
        // New sagas may have taken the slots. But no other runner takes a saga that has this one in its row.
        if (this.#slots.admits(row.name) || row.runner === this.id) {
          await this.#arrive(row.name, () => this.#take(row)).catch((error) => this.#warn(error))
          continue
        }
        this.#hasBacklog = true
        // Sagas of other names may be behind these.
        this.#isWanted ||= this.#slots.free > 0
      }
    }
    await Promise.all(Array.from({ length: Math.min(TAKES_MAX, free.length) }, takeSome))
  }

  /** @returns undefined when another runner was quicker */
  async #take(row: SagaRow): Promise<SagaHistory | undefined> {
    const { journal, runner } = this.#parts
    const { name, id } = row
    const { version } = this.#runnable(name)
    const isTaken = await journal.run(async (send) => {
      if (!(await journal.take(send, row, runner))) return false
      if (version > 0) await journal.events.putNote(send, name, id, { note: VERSION_NOTE, number: version })
      return true
    })
    if (!isTaken) return undefined
    this.#parts.onTaken?.(row)
    // Only now: a step that was still being committed has its receipt by now, or never will.
    const history = await journal.runPlain((send) => journal.history(send, name, id))
    // The old runner may have ended the saga since `row` was read.
    const isOpen = history?.row.state === 'running' || history?.row.state === 'turning'
    return isOpen && history.row.epoch === row.epoch + 1 ? history : undefined
  }

  #warn(error: unknown): void {
    this.#parts.logger.warn({ err: toError(error) }, 'the sagas could not be looked after; this is tried again')
  }
}

function keyOf({ name, id }: { readonly name: string; readonly id: string }): string {
  return `${name}#${id}`
}
