import { SagaStepTwiceError } from './errors.ts'
import type { StepRow } from './journal/saga-rows.ts'

/** The receipts of a saga in memory, and the names of its steps. Pure. */
export class Receipts {
  readonly #rows = new Map<string, StepRow>()
  /** How often each name was used in this run of the function. */
  readonly #uses = new Map<string, number>()
  readonly #running = new Set<string>()
  #lastPlace = 0

  constructor(rows: readonly StepRow[]) {
    for (const row of rows) this.note(row)
  }

  get all(): readonly StepRow[] {
    return [...this.#rows.values()]
  }

  find(step: string): StepRow | undefined {
    return this.#rows.get(step)
  }

  /** Whether a receipt that was committed earlier is missing here, or the end of its call is. */
  lacks({ step, state }: StepRow): boolean {
    const found = this.find(step)
    return found === undefined || (found.state === 'begun' && state !== 'begun')
  }

  note(row: StepRow): void {
    this.#rows.set(row.step, row)
    this.#lastPlace = Math.max(this.#lastPlace, row.place)
  }

  /** The place of a new step, behind all others. */
  nextPlace(): number {
    this.#lastPlace += 1
    return this.#lastPlace
  }

  /** The function begins anew, so its first step has the first name again. */
  restart(): void {
    this.#uses.clear()
    // A pause that was not over has never ended.
    this.#running.clear()
  }

  /**
   * Begins a step. In a loop the second use of a name is `name#2`.
   *
   * @returns the step's full name; call `ended` with the short one
   * @throws SagaStepTwiceError
   */
  begin(name: string): string {
    if (this.#running.has(name)) {
      throw new SagaStepTwiceError(
        `two steps with the name ${JSON.stringify(name)} run at the same time; give them different names`,
      )
    }
    this.#running.add(name)
    const use = (this.#uses.get(name) ?? 0) + 1
    this.#uses.set(name, use)
    return use === 1 ? name : `${name}#${use}`
  }

  ended(name: string): void {
    this.#running.delete(name)
  }
}
