import type { SagaRow, SagaState } from './journal/saga-rows.ts'
import { fromStoredJson } from './json-values.ts'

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

export function sagaViewOf({ name, id, state, input, result, problem, begunMs }: SagaRow): SagaView {
  return {
    name,
    id,
    state,
    input: fromStoredJson(input),
    result: fromStoredJson(result),
    problem,
    begunAt: new Date(begunMs),
  }
}
