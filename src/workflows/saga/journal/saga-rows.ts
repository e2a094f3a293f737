/**
 * - `running`: its function is running, or will run again after a crash; or it has returned, and reservations are being
 *   confirmed.
 * - `waiting`: suspended until an event or a time. No process has it in memory.
 * - `turning`: it failed permanently, and its steps are being compensated.
 * - `done` and `compensated`: it has ended.
 * - `stuck`: an operator must intervene.
 */
export type SagaState = 'running' | 'waiting' | 'turning' | 'done' | 'compensated' | 'stuck'

/**
 * - `begun`: a call was started, and may have taken effect.
 * - `done`: it has a result.
 * - `refused`: it failed permanently, and had no effect.
 * - `gaveUp`: a call failed permanently, but one of its attempts may have taken effect.
 * - `undone`: it is compensated.
 * - `due`: a confirmation that runs after the function has returned.
 */
export type StepState = 'begun' | 'done' | 'refused' | 'gaveUp' | 'undone' | 'due'

export interface SagaRow {
  readonly name: string
  readonly id: string
  readonly state: SagaState
  /** JSON. */
  readonly input: string
  readonly result: string
  /** Whether its function has returned `result`. From then on the saga can't compensate. */
  readonly hasReturned: boolean
  /** Whether its function was stopped: its code does not match its history, it makes no progress, or a step has escaped. */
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

/**
 * The stored state of a saga that is stuck because a reservation can't be confirmed. Its function has returned, so it
 * must not compensate.
 */
export const UNCONFIRMED = 'unconfirmed'

/**
 * The stored state of a saga that is stuck because its function was stopped; see `hasDiverged`. It resumes once corrected code
 * is deployed. After an escape, it waits for an operator.
 */
export const DIVERGED = 'diverged'

/**
 * - `awaited`: the saga is waiting for it.
 * - `told`: its data has arrived.
 * - `late`: it timed out.
 * - `note`: the row is a note, not an event; see notes.ts.
 *
 * An event that is `told` or `late` is *resolved*.
 */
export type EventState = 'awaited' | 'told' | 'late' | 'note'

export interface EventRow {
  readonly event: string
  readonly state: EventState
  /** JSON, or the timeout message. */
  readonly data: string
  /** When it times out, by the database's clock. */
  readonly dueMs: number | undefined
}

/** Everything that is stored about a saga. */
export interface SagaHistory {
  readonly row: SagaRow
  readonly steps: readonly StepRow[]
  /** Includes the notes. */
  readonly events: readonly EventRow[]
}

/** A process can run the sagas of this name whose version is at most `version`. */
export interface Runnable {
  readonly name: string
  readonly version: number
}

/** The receipt of a step. */
export interface StepRow {
  readonly step: string
  /** The position in the order in which the steps began. Compensations run in reverse order. */
  readonly place: number
  readonly state: StepState
  readonly hasUndo: boolean
  /** JSON, or the reason of a refusal. */
  readonly result: string
}

/**
 * Identifies a saga that a runner owns. Every write is conditional on the epoch, which fences off a runner that was
 * replaced.
 */
export interface Owned {
  readonly name: string
  readonly id: string
  readonly epoch: number
}

export interface RunnerHeartbeat {
  readonly id: string
  /** The session of its last heartbeat. */
  readonly session: number
  /** The timestamp of its last heartbeat, and the age of that timestamp. */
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

/** Reads the columns `step`, `place`, `state`, `has_undo` and `result`. */
export function stepOf([step, place, state, hasUndo, result]: readonly unknown[]): StepRow {
  return {
    step: String(step),
    place: Number(place),
    state: state as StepState,
    hasUndo: Number(hasUndo) === 1,
    result: String(result),
  }
}

/** Reads the columns `event`, `state`, `data` and `due_ms`. */
export function eventOf([event, state, data, dueMs]: readonly unknown[]): EventRow {
  return {
    event: String(event),
    state: state as EventState,
    data: String(data),
    dueMs: dueMs === null ? undefined : Number(dueMs),
  }
}
