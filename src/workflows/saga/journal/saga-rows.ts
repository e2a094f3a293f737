/**
 * - `running`: its function runs, or will run again after a crash; or it has returned, and reservations are being confirmed.
 * - `waiting`: for an event or a time. No process has it in memory.
 * - `turning`: the answer was no, and what was done is being compensated.
 * - `done` and `compensated`: it has ended.
 * - `stuck`: a person must decide.
 */
export type SagaState = 'running' | 'waiting' | 'turning' | 'done' | 'compensated' | 'stuck'

/**
 * - `begun`: a call has left, and may have happened.
 * - `done`: it has a result.
 * - `refused`: the answer was no, and nothing was done.
 * - `gaveUp`: a call has failed for good, and one of its attempts may have had an effect.
 * - `undone`: it is compensated.
 * - `due`: a confirmation that follows when the saga has returned.
 */
export type StepState = 'begun' | 'done' | 'refused' | 'gaveUp' | 'undone' | 'due'

/** A saga as its row shows it. */
export interface SagaRow {
  readonly name: string
  readonly id: string
  readonly state: SagaState
  /** JSON. */
  readonly input: string
  readonly result: string
  /** Its function has returned `result`. From then on it can't compensate. */
  readonly hasReturned: boolean
  /** It is stuck because its code does not match its history. */
  readonly hasDiverged: boolean
  /** Why it compensates or is stuck. */
  readonly problem: string | undefined
  readonly epoch: number
  readonly runner: string | undefined
  readonly begunMs: number
  /** By the database's clock, because the clocks of runners differ. */
  readonly ageMs: number
}

/** The part of a saga's row that its caller receives. */
export type SagaEnd = Pick<SagaRow, 'state' | 'result' | 'problem'>

/** How a saga is stored that is stuck because a reservation can't be confirmed. It has returned, so it must not compensate. */
export const UNCONFIRMED = 'unconfirmed'

/** How a saga is stored that is stuck because its code does not match its history. It goes on when the code does. */
export const DIVERGED = 'diverged'

/**
 * - `awaited`: the saga waits for it.
 * - `told`: it has its data.
 * - `late`: no answer came in time.
 * - `note`: no event, see notes.ts.
 */
export type EventState = 'awaited' | 'told' | 'late' | 'note'

export interface EventRow {
  readonly event: string
  readonly state: EventState
  /** JSON, or why it is late. */
  readonly data: string
  /** When it will be late, by the database's clock. */
  readonly dueMs: number | undefined
}

/** A saga with everything that is stored of it. */
export interface SagaHistory {
  readonly row: SagaRow
  readonly steps: readonly StepRow[]
  /** With the notes. */
  readonly events: readonly EventRow[]
}

/** The sagas of one name that a process can run: those up to its version. */
export interface Runnable {
  readonly name: string
  readonly version: number
}

/** The receipt of a step. */
export interface StepRow {
  readonly step: string
  /** The order in which steps began. Compensations run backwards. */
  readonly place: number
  readonly state: StepState
  readonly hasUndo: boolean
  /** JSON, or the reason of a refusal. */
  readonly result: string
}

/** The saga that a runner works on. Every change names its epoch, so a runner that was replaced changes nothing more. */
export interface Owned {
  readonly name: string
  readonly id: string
  readonly epoch: number
}

export interface SilentRunner {
  readonly id: string
  /** The session of its last heartbeat. */
  readonly session: number
  /** The time in its row, and how long ago that is. */
  readonly seenMs: number
  readonly forMs: number
}

const SAGA_COLUMNS = ['name', 'id', 'state', 'input', 'result', 'problem', 'epoch', 'runner', 'begun_ms']

/** The columns of a saga `s`, as `sagaOf` reads them. @param now the database's clock */
export function sagaColumns(now: string): string {
  return [...SAGA_COLUMNS.map((column) => `s.${column}`), `${now} - s.begun_ms`].join(', ')
}

export function shownState(stored: unknown): SagaState {
  return stored === UNCONFIRMED || stored === DIVERGED ? 'stuck' : (stored as SagaState)
}

export function sagaOf(row: readonly unknown[]): SagaRow {
  const [name, id, state, input, result, problem, epoch, runner, begunMs, ageMs] = row
  return {
    name: String(name),
    id: String(id),
    state: shownState(state),
    hasDiverged: state === DIVERGED,
    hasReturned: state === UNCONFIRMED || state === 'done' || (state === 'running' && result !== null),
    input: String(input),
    result: result === null ? '' : String(result),
    problem: problem === null ? undefined : String(problem),
    epoch: Number(epoch),
    runner: runner === null ? undefined : String(runner),
    begunMs: Number(begunMs),
    ageMs: Number(ageMs),
  }
}
