import { SagaStepTwiceError, SagaValueError } from '../errors.ts'
import type { StepRow } from '../journal/saga-rows.ts'
import { wellFormed } from '../json-values.ts'
import type { CodeChanges } from '../saga.ts'

/**
 * The name of the receipt of a reservation's confirmation. It can't collide with a step's name, which may not contain
 * #.
 */
export function confirmationOf(step: string): string {
  return `${step}#confirm`
}

/** Whether a step may have had an effect that is not undone. */
export function mustBeUndone({ hasUndo, state }: StepRow): boolean {
  return hasUndo && (state === 'done' || state === 'begun' || state === 'gaveUp')
}

/** Whether a step still needs a confirmation or a compensation after the saga's function has returned. */
export function isDueAfterReturn({ hasUndo, state }: StepRow): boolean {
  return state === 'due' || (hasUndo && state === 'gaveUp')
}

/**
 * The receipts of a saga in memory, and which of them the function has reached. A receipt is the stored record of a
 * step's outcome. Pure.
 */
export class Receipts {
  readonly #changes: CodeChanges
  readonly #rows = new Map<string, StepRow>()
  /** How often each name was used in this run of the function. */
  readonly #uses = new Map<string, number>()
  readonly #running = new Set<string>()
  readonly #reached = new Set<string>()
  readonly #unreached = new Set<string>()
  /** The first full name for each name without its trailing spaces. */
  readonly #spellings = new Map<string, string>()
  #lastPlace = 0

  constructor(rows: readonly StepRow[], changes: CodeChanges = {}) {
    this.#changes = changes
    for (const row of rows) this.record(row)
  }

  get all(): readonly StepRow[] {
    return [...this.#rows.values()]
  }

  /** All receipts except those of steps that are declared as removed. */
  get current(): readonly StepRow[] {
    return this.all.filter(({ step }) => !this.#isRemoved(step))
  }

  /** Steps that may have had an effect, and that this run of the function has not requested. */
  get unreached(): ReadonlySet<string> {
    return this.#unreached
  }

  find(step: string): StepRow | undefined {
    return this.#rows.get(step)
  }

  /** Whether a previously committed receipt is missing here, or has reverted to `begun`. */
  lacks({ step, state }: StepRow): boolean {
    const found = this.find(step)
    return found === undefined || (found.state === 'begun' && state !== 'begun')
  }

  /** Whether no step has started after this one. */
  isLast({ place }: StepRow): boolean {
    return place === this.#lastPlace
  }

  /** Whether the code declares that this step or event is new. */
  isAdded(step: string): boolean {
    return this.#changes.added?.includes(shortName(step)) === true
  }

  record(row: StepRow): void {
    const { step, state } = row
    this.#rows.set(step, row)
    this.#lastPlace = Math.max(this.#lastPlace, row.place)
    this.#spellings.getOrInsert(unpadded(step), step)
    const mustBeReached = state !== 'refused' && !step.endsWith(confirmationOf('')) && !this.#isRemoved(step)
    if (mustBeReached && !this.#reached.has(step)) this.#unreached.add(step)
  }

  /** Allocates the position of a new step, after all others. */
  nextPlace(): number {
    this.#lastPlace += 1
    return this.#lastPlace
  }

  /** Resets the state for a new run of the function, so that repeated step names are numbered from the start. */
  restart(): void {
    this.#uses.clear()
    // An unfinished sleep never calls `ended`.
    this.#running.clear()
    this.#reached.clear()
    for (const row of this.all) this.record(row)
  }

  /**
   * Begins a step. In a loop the second use of a name is `name#2`.
   *
   * @returns the name of its receipt; pass the original `name` to `ended`
   * @throws SagaStepTwiceError, SagaValueError
   */
  begin(name: string): string {
    if (this.#running.has(name)) {
      throw new SagaStepTwiceError(
        `two steps with the name ${JSON.stringify(name)} run at the same time; give them different names`,
      )
    }
    if (Object.hasOwn(this.#changes.renamed ?? {}, name) || this.#isRemoved(name))
      throw new SagaValueError(
        `the step ${JSON.stringify(name)} is declared as renamed or removed; give the new step another name`,
      )
    this.#running.add(name)
    const step = this.#fullName(wellFormed(name))
    this.#reached.add(step)
    this.#unreached.delete(step)
    return step
  }

  ended(name: string): void {
    this.#running.delete(name)
  }

  #fullName(name: string): string {
    const use = (this.#uses.get(name) ?? 0) + 1
    this.#uses.set(name, use)
    const numbered = (short: string): string => (use === 1 ? short : `${short}#${use}`)
    const step = numbered(name)
    if (this.#rows.has(step)) return step
    for (const [former, now] of Object.entries(this.#changes.renamed ?? {})) {
      if (now === name && this.#rows.has(numbered(former))) return numbered(former)
    }
    // MySQL and MariaDB ignore trailing spaces when they compare names.
    const spelling = this.#spellings.get(unpadded(step)) ?? step
    this.#spellings.set(unpadded(step), spelling)
    return spelling === step ? step : `${step}#1`
  }

  #isRemoved(step: string): boolean {
    return this.#changes.removed?.includes(shortName(step)) === true
  }
}

function shortName(step: string): string {
  return step.replace(/#.*$/, '')
}

function unpadded(step: string): string {
  return step.replace(/ +$/, '')
}
