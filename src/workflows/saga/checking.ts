import type { SagaCheck } from './check.ts'
import { SagaCheckError } from './errors.ts'

/** What `concordat saga check` knows of a module that it loads. */
export interface Checking {
  /** Each `sagas()` adds itself. */
  readonly made: { check(): Promise<SagaCheck> }[]
  /** The module tried to do more than defining sagas. It may have caught this error. */
  misuse?: SagaCheckError
}

/** The command and the application may have the package in two builds, and share this. */
const KEY = Symbol.for('concordat.sagaCheck')
const shared = globalThis as { [KEY]?: Checking }

/** From now on this process only checks sagas. */
export function beginChecking(): Checking {
  shared[KEY] ??= { made: [] }
  return shared[KEY]
}

/** Defined in a process that only checks sagas. */
export function checking(): Checking | undefined {
  return shared[KEY]
}

/** @throws SagaCheckError in a process that only checks sagas */
export function assertNotChecking(): void {
  const current = checking()
  if (current === undefined) return
  current.misuse ??= new SagaCheckError(
    'this module begins or changes sagas while it is loaded, and "concordat saga check" has no effects; move the definitions into a module of their own, and check that',
  )
  throw current.misuse
}
