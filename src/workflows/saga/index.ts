/** Sagas: durable workflows whose steps are journaled in the application's database and compensated on failure. */

export { enterCheckMode } from './code-changes/check-mode.ts'
export type { SagaCheck, StoppingSaga } from './code-changes/saga-check.ts'
export { type CrashCheck, type CrashedSaga, type EveryCrashOptions, everyCrash } from './crash-testing/every-crash.ts'
export {
  Refused,
  SagaCheckError,
  SagaCompensatedError,
  SagaNestedError,
  SagaOtherInputError,
  SagaOverrideError,
  SagaPendingError,
  SagaStepTwiceError,
  SagaStuckError,
  SagaTablesError,
  SagaValueError,
} from './errors.ts'
export { explainStranded, type StrandedSagas } from './journal/code-registry.ts'
export type { SagaCount } from './journal/operations.ts'
export type { SagaState } from './journal/saga-rows.ts'
export { DEFAULT_SAGA_TABLE } from './journal/tables.ts'
export type { Stored } from './json-values.ts'
export type { SagaCursor, SagaHead, SagaQuery, StateCount } from './operator-tools/saga-browser.ts'
export type { SagaDetails, StepDetails, StoredValue } from './operator-tools/saga-details.ts'
export type { OverrideAuthor, StepOverride } from './operator-tools/step-override.ts'
export { type StoredSaga, StoredSagas } from './operator-tools/stored-sagas.ts'
export type {
  CallContext,
  CodeChanges,
  CompensationContext,
  EventOptions,
  Reservation,
  Saga,
  SagaFunction,
  SagaOptions,
  StepCallOptions,
  StepLimits,
  StepOptions,
} from './saga.ts'
export { SagaDefinition } from './saga-definition.ts'
export type { SagaView } from './saga-view.ts'
export { Sagas, type SagasOptions, sagas } from './sagas.ts'
