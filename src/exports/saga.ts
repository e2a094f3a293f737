/** `concordat/saga`: long-running work that survives crashes and can be compensated. */
export {
  type CallContext,
  type CodeChanges,
  type CompensationContext,
  type EventOptions,
  type OverrideAuthor,
  Refused,
  type Reservation,
  type Saga,
  type SagaCheck,
  SagaCheckError,
  SagaCompensatedError,
  type SagaCount,
  type SagaDefinition,
  type SagaFunction,
  SagaNestedError,
  type SagaOptions,
  SagaOtherInputError,
  SagaOverrideError,
  SagaPendingError,
  type SagaState,
  SagaStepTwiceError,
  SagaStuckError,
  type Sagas,
  type SagasOptions,
  SagaTablesError,
  SagaValueError,
  type SagaView,
  type StepCallOptions,
  type StepLimits,
  type StepOptions,
  type StoppingSaga,
  type Stored,
  type StrandedSagas,
  sagas,
} from '../workflows/saga/index.ts'

// Deprecated: earlier names. They stay because programs may import them.

export {
  /** @deprecated import it from `concordat/testing` */
  type CrashCheck,
  /** @deprecated import it from `concordat/testing` */
  type CrashedSaga,
  /** @deprecated import it from `concordat/testing` */
  type EveryCrashOptions,
  /** @deprecated import it from `concordat/testing` */
  everyCrash,
  /** @deprecated use `StepCallOptions` */
  type StepCallOptions as CallOptions,
} from '../workflows/saga/index.ts'
