import { type Timer, toError } from '../base/index.ts'
import { Heartbeat, SILENT_MS } from './heartbeat.ts'
import type { SagaEnd, SagaRow, StepRow } from './journal/saga-rows.ts'
import type { SagaFunction, SagaOptions } from './saga.ts'
import { SagaRun } from './saga-run.ts'
import type { SagaRunParts } from './saga-run-parts.ts'

/** How often a runner looks for sagas that it was not told of. */
const LOOK_MS = 1_000
/** How many sagas it takes over at the same time. Each needs a session, and may wait until a dead runner's last step is decided. */
const TAKES_MAX = 8

/** A saga's code, as `define` was given it. */
export interface SagaCode {
  readonly run: SagaFunction<unknown, unknown>
  readonly options: SagaOptions
}

export interface SagaRunnerParts extends SagaRunParts {
  /** How many sagas it runs at a time. */
  readonly concurrency: number
  readonly codeOf: (name: string) => SagaCode | undefined
  readonly names: () => readonly string[]
  /** For `everyCrash`: it has taken a saga over. */
  readonly onTaken?: ((saga: SagaRow) => void) | undefined
}

/** Runs the sagas that this process began, and those of dead runners. */
export class SagaRunner {
  readonly #parts: SagaRunnerParts
  readonly #running = new Map<string, { readonly run: SagaRun; readonly over: Promise<SagaEnd | undefined> }>()
  readonly #heartbeat: Heartbeat
  #timer: Timer | undefined
  #looking: Promise<void> | undefined
  /** Whether it was asked to look while it looked. */
  #isWanted = false
  /** Whether sagas may be waiting for room. */
  #hasBacklog = false
  /** How many sagas it is beginning or taking over now. Each has its room already. */
  #arriving = 0
  #isClosed = false
  #closing: Promise<void> | undefined
  /** Lets the process end. */
  #release: (() => void) | undefined

  constructor(parts: SagaRunnerParts) {
    this.#parts = parts
    this.#heartbeat = new Heartbeat(parts, () => this.look())
  }

  get id(): string {
    return this.#parts.runner
  }

  /** Whether it was started, and not closed. */
  get isStarted(): boolean {
    return this.#timer !== undefined && !this.#isClosed
  }

  /** How many more sagas it takes. */
  get #room(): number {
    return this.#parts.concurrency - this.#running.size - this.#arriving
  }

  async start(): Promise<void> {
    if (this.#timer !== undefined) return
    const { journal, runner, clock } = this.#parts
    await journal.runPlain((send) => journal.beat(send, runner))
    if (this.#timer !== undefined || this.#isClosed) return
    this.#heartbeat.start()
    this.#timer = clock.every(LOOK_MS, () => this.look())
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
   * Begins a saga, and runs it if there is room. Otherwise the next runner with room does.
   *
   * @param insert adds the row with this runner in it, or with none. Returns undefined when the saga exists
   */
  async begin(insert: (runner: string | undefined) => Promise<SagaRow | undefined>): Promise<void> {
    if (this.isStarted && this.#room > 0) {
      return this.#arrive(async () => {
        const row = await insert(this.id)
        if (row !== undefined) this.#run(row, [])
      })
    }
    this.#hasBacklog = true
    if ((await insert(undefined)) !== undefined) this.look()
  }

  /** Keeps room for a saga while `work` writes this runner into its row. */
  async #arrive(work: () => Promise<void>): Promise<void> {
    this.#arriving += 1
    try {
      await work()
    } finally {
      this.#arriving -= 1
    }
  }

  /** Runs a saga that this runner has taken. After `close()` the others find it abandoned. */
  #run(row: SagaRow, steps: readonly StepRow[]): void {
    const key = keyOf(row)
    const code = this.#parts.codeOf(row.name)
    if (code === undefined || this.#isClosed || this.#running.has(key)) return
    const run = new SagaRun(this.#parts, row, steps)
    const over = run.finish(code.run, code.options).then((isOver) => {
      this.#running.delete(key)
      if (!isOver || this.#hasBacklog) this.look()
      return run.outcome
    })
    this.#running.set(key, { run, over })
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
   * @param isKilled false: it goes on with them, like a process that stood still
   */
  async vanish(isKilled: boolean): Promise<void> {
    this.#stopTaking()
    if (isKilled) for (const { run } of this.#running.values()) run.halt()
    await this.#leave()
  }

  #stopTaking(): void {
    this.#isClosed = true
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
      const known = names()
      const room = this.#room
      const { mine, free } = await journal.runPlain(async (send) => {
        const mine = await journal.ofRunner(send, runner)
        if (known.length === 0 || room <= 0) return { mine, free: [] as SagaRow[] }
        const abandoned = await journal.abandoned(send, known, SILENT_MS, room, this.#heartbeat.dead)
        return { mine, free: [...abandoned, ...(await journal.due(send, known, room))].slice(0, room) }
      })
      this.#hasBacklog = free.length >= room
      // These were begun or taken by a statement whose answer was lost.
      const lost = mine.filter((saga) => !this.#running.has(keyOf(saga)))
      for (const saga of mine) {
        if (saga.cancelled !== undefined) this.#running.get(keyOf(saga))?.run.cancel(saga.cancelled)
      }
      for (const { name, id } of lost) {
        const row = await journal.runPlain((send) => journal.look(send, name, id))
        if (row?.runner === runner) free.push(row)
      }
      await this.#takeAll(free)
    } catch (error) {
      this.#warn(error)
    }
  }

  async #takeAll(free: readonly SagaRow[]): Promise<void> {
    const left = free.values()
    const takeSome = async (): Promise<void> => {
      for (const row of left) {
        if (this.#isClosed || this.#running.has(keyOf(row)) || !this.#parts.names().includes(row.name)) continue
        // New sagas may have filled the room. But no other runner takes a saga that has this one in its row.
        if (this.#room <= 0 && row.runner !== this.id) this.#hasBacklog = true
        else await this.#arrive(() => this.#take(row)).catch((error) => this.#warn(error))
      }
    }
    await Promise.all(Array.from({ length: Math.min(TAKES_MAX, free.length) }, takeSome))
  }

  async #take(row: SagaRow): Promise<void> {
    const { journal, runner } = this.#parts
    const isTaken = await journal.run((send) => journal.take(send, row, runner))
    if (!isTaken) return
    this.#parts.onTaken?.(row)
    // Only now: a step that was still being committed has its receipt by now, or never will.
    const steps = await journal.runPlain((send) => journal.steps(send, row))
    // The old runner may have turned or returned since `row` was read.
    const owned = await journal.runPlain((send) => journal.look(send, row.name, row.id))
    const isOpen = owned?.state === 'running' || owned?.state === 'turning'
    if (isOpen && owned.epoch === row.epoch + 1) this.#run(owned, steps)
  }

  #warn(error: unknown): void {
    this.#parts.logger.warn({ err: toError(error) }, 'the sagas could not be looked after; this is tried again')
  }
}

function keyOf({ name, id }: { readonly name: string; readonly id: string }): string {
  return `${name}#${id}`
}
