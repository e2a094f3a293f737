import type { SagaRow, SagaState } from './journal/saga-rows.ts'
import { fromText } from './json-values.ts'

/** A saga as it appears in listings. */
export interface SagaView {
  readonly name: string
  readonly id: string
  readonly state: SagaState
  readonly input: unknown
  readonly result: unknown
  /** Why it compensates or is stuck. */
  readonly problem: string | undefined
  readonly begunAt: Date
}

export function viewOf({ name, id, state, input, result, problem, begunMs }: SagaRow): SagaView {
  return { name, id, state, input: fromText(input), result: fromText(result), problem, begunAt: new Date(begunMs) }
}
