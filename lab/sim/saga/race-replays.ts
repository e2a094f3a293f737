import { sleep } from '../../../src/base/index.ts'
import { outside } from '../../../src/databases/sql/index.ts'
import { dryRun } from '../../../src/workflows/saga/code-changes/dry-run.ts'
import { Refused, type Saga, Sagas } from '../../../src/workflows/saga/index.ts'
import { eventOf, type SagaHistory, sagaOf, stepOf } from '../../../src/workflows/saga/journal/saga-rows.ts'
import { WAKE } from '../../../src/workflows/saga/journal/tables.ts'
import type { Row } from '../databases/index.ts'
import { type CodeApplication, CodeWorld } from './code-world.ts'
import { keyOf } from './journal.ts'
import { type RaceProgram, runProgram } from './race-program.ts'

export interface SagaRelease {
  readonly Sagas: typeof Sagas
  readonly Refused: typeof Refused
}

export const CURRENT: SagaRelease = { Sagas, Refused }

/** The outcomes on which an effect has been based, by the id of their combinator. No later run may have others. */
type Binding = Map<string, string>

/** What a crash would leave behind at one moment. */
interface Interruption {
  readonly atMs: number
  readonly rows: Readonly<Record<(typeof TABLES)[number], readonly Row[]>>
  readonly binding: Binding
}

const NAME = 'race'
const TABLES = ['saga', 'step', 'event'] as const
/** A replay begins at once, or after every event has arrived and every time limit has passed. */
const DOWNTIMES_MS = [0, 100_000]
const CANCELLED = 'cancelled'
const BEGIN_MS = 1_000

/**
 * Runs a program with one release, and records the journal after each of its commits and at the start of each effect.
 * Another release then continues each of these journals as a saga of its own.
 *
 * @returns the number of replays, and how they differed from the runs before them
 */
export async function replayEverywhere(program: RaceProgram, seed: number, first: SagaRelease, next: SagaRelease) {
  const original = new Replays(program, seed, first)
  const interruptions = original.record()
  const problems = [...(await original.play())]
  const replays = new Replays(program, seed, next)
  for (const interruption of interruptions) for (const ms of DOWNTIMES_MS) replays.load(interruption, ms)
  return { replays: interruptions.length * DOWNTIMES_MS.length, problems: [...problems, ...(await replays.play())] }
}

/** A world in which all sagas run the same program. */
class Replays {
  readonly #program: RaceProgram
  readonly #release: SagaRelease
  readonly #world: CodeWorld
  /** By the id of the saga. `beganMs` is by the clock of this world. */
  readonly #sagas = new Map<string, { readonly beganMs: number; readonly binding: Binding }>()
  /** For the dry run of `saga check`. */
  readonly #histories: SagaHistory[] = []
  readonly #problems = new Set<string>()

  constructor(program: RaceProgram, seed: number, release: SagaRelease) {
    this.#program = program
    this.#release = release
    this.#world = new CodeWorld({ seed, Sagas: release.Sagas, define: (application) => this.#define(application) })
  }

  /** Adds a new saga. @returns a list that grows while the world plays */
  record(): readonly Interruption[] {
    const { world, databases } = this.#world
    const binding: Binding = new Map()
    const found = new Map<string, Interruption>()
    const interruptions: Interruption[] = []
    this.#sagas.set('0', { beganMs: BEGIN_MS, binding })
    world.onStep = () => {
      const [saga, step, event] = TABLES.map((table) => databases[0]!.store.committedRows(table))
      if (!/ing$/.test(String(saga![0]?.state))) return
      const key = JSON.stringify([saga![0]!.state, saga![0]!.result, saga![0]!.problem, step, event, binding.size])
      if (found.has(key)) return
      found.set(key, {
        atMs: world.nowMs,
        rows: { saga: saga!, step: step!, event: event! },
        binding: new Map(binding),
      })
      interruptions.push(found.get(key)!)
    }
    return interruptions
  }

  /** Adds a saga that was interrupted `downtimeMs` before this world began. */
  load({ atMs, rows, binding }: Interruption, downtimeMs: number): void {
    const id = `${this.#sagas.size}`
    const shiftMs = -Math.ceil(atMs) - downtimeMs
    this.#sagas.set(id, { beganMs: BEGIN_MS + shiftMs, binding: new Map(binding) })
    const moved = ({ runner: _, ...row }: Row): Row => ({
      ...row,
      id,
      key: String(row.key).replace(keyOf(NAME, '0'), keyOf(NAME, id)),
      ...('dueMs' in row && row.state !== 'note' && { dueMs: Number(row.dueMs) + shiftMs }),
    })
    for (const table of TABLES) this.#world.databases[0]!.store.load(table, rows[table].map(moved))
    if (downtimeMs === 0 && this.#release === CURRENT) this.#histories.push(historyOf(id, rows))
  }

  async play(): Promise<readonly string[]> {
    const failures = await this.#world.play()
    const expected = this.#program.compensates ? 'compensated' : 'done'
    const others = this.#world.databases[0]!.store.committedRows('saga').filter(
      ({ state, problem }) => state !== (problem === CANCELLED ? 'compensated' : expected),
    )
    return [...this.#problems, ...failures, ...others.map(({ id, state, problem }) => `${id} is ${state}: ${problem}`)]
  }

  #define({ sagas, process }: CodeApplication): () => Promise<unknown> {
    const wait = (ms: number): Promise<void> => sleep(process.clock, ms)
    const until = (ms: number): Promise<void> => wait(Math.max(0, ms - this.#world.world.nowMs))
    const definition = sagas.define(NAME, (saga) => this.#run(saga, wait))
    const { toldMs, cancelMs } = this.#program
    const drive = async (id: string, beganMs: number): Promise<unknown> => {
      const told = [...toldMs].map(([event, ms]) =>
        until(ms < 0 ? 0 : beganMs + ms).then(() => outside(() => definition.tell(id, event))),
      )
      await until(beganMs).then(() => outside(() => definition.begin(id, {})))
      if (cancelMs !== undefined) await until(beganMs + cancelMs).then(() => definition.cancel(id, CANCELLED))
      return Promise.all(told)
    }
    const check = async (history: SagaHistory): Promise<void> => {
      const problem = await dryRun(process.clock, history, { run: (saga) => this.#run(saga, wait), options: {} })
      if (problem !== undefined) this.#problems.add(`saga check rejects ${history.row.id}: ${problem}`)
    }
    return () =>
      Promise.all([...this.#histories.map(check), ...[...this.#sagas].map(([id, { beganMs }]) => drive(id, beganMs))])
  }

  #run(saga: Saga, wait: (ms: number) => Promise<void>): Promise<void> {
    const { binding } = this.#sagas.get(saga.id)!
    const outcomes: Binding = new Map()
    // A dry run makes up the results of unfinished steps.
    const isReal = 'order' in saga
    let isCancelled = false
    return runProgram(this.#program, saga, {
      wait,
      refusal: (message) => new this.#release.Refused(message),
      // A request that the cancellation refuses has no stored result, and no step can depend on it.
      onError: ({ message }) => {
        isCancelled ||= message === CANCELLED
      },
      onOutcome: (id, outcome) => {
        if (!isCancelled) outcomes.set(id, outcome)
        const bound = binding.get(id) ?? outcome
        if (isReal && bound !== outcome) this.#problems.add(`${bound} became ${outcome}`)
      },
      effect: () => {
        const known = [...outcomes]
        return () => {
          for (const [id, outcome] of known) if (!binding.has(id)) binding.set(id, outcome)
        }
      },
    })
  }
}

function historyOf(id: string, { saga, step, event }: Interruption['rows']): SagaHistory {
  const { state, input, result = null, problem = null } = saga[0]!
  return {
    row: sagaOf([NAME, id, state, input, result, problem, 1, null, 0, 0]),
    steps: step.map((row) => stepOf([row.step, row.place, row.state, row.hasUndo, row.result])),
    // The journal leaves this row out of a history.
    events: event
      .filter((row) => row.event !== WAKE)
      .map((row) => eventOf([row.event, row.state, row.data, row.dueMs ?? null])),
  }
}
