import { SagaCheckError } from '../errors.ts'
import type { SagaCheck } from './saga-check.ts'

/** What `concordat saga check` collects while it loads the application's module. */
export interface CheckMode {
  /** Each `Sagas` instance registers itself here. */
  readonly made: { check(): Promise<SagaCheck> }[]
  /** Set if the module tried to do more than define sagas. The module may have caught this error. */
  misuse?: SagaCheckError
}

/** The command and the application may load different builds of the package, so the state is global. */
const KEY = Symbol.for('concordat.sagaCheck')
const shared = globalThis as { [KEY]?: CheckMode }

/** From now on this process only checks sagas: it neither runs nor changes them. */
export function enterCheckMode(): CheckMode {
  shared[KEY] ??= { made: [] }
  return shared[KEY]
}

/** Undefined unless this process is in check mode. */
export function checkMode(): CheckMode | undefined {
  return shared[KEY]
}

/** @throws SagaCheckError in check mode */
export function assertNotInCheckMode(): void {
  const current = checkMode()
  if (current === undefined) return
  current.misuse ??= new SagaCheckError(
    'this module begins or changes sagas while it is loaded, and "concordat saga check" has no effects; move the definitions into a module of their own, and check that',
  )
  throw current.misuse
}
