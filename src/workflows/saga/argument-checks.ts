import { InvalidOptionsError } from '../../base/index.ts'
import { currentTransaction } from '../../client/index.ts'
import { SagaNestedError } from './errors.ts'
import { checkMs, checkName } from './json-values.ts'
import type { EventOptions, SagaOptions } from './saga.ts'

/** Shorter than a step's name, to leave room for the suffix of the confirmation's receipt. */
const RESERVATION_NAME_MAX = 90

/**
 * A wait would keep the outer step's transaction open. An inner step would commit by itself, and no replay would declare its
 * compensation.
 *
 * @throws SagaNestedError within the transaction of a step
 */
export function assertBetweenSteps(call: string): void {
  if (currentTransaction() !== undefined) throw new SagaNestedError(call)
}

const LIMITS = ['attempts', 'timeoutMs']

/** Validates the arguments of a step or a call before it runs. @throws InvalidOptionsError, SagaValueError */
export function checkWork(work: unknown, options: object): void {
  if (typeof work !== 'function') throw new InvalidOptionsError('work', 'a function, such as () => takeSeat()', work)
  checkOptionNames(options, ['compensate', ...LIMITS])
  const { compensate } = options as { readonly compensate?: unknown }
  if (compensate !== undefined && typeof compensate !== 'function') {
    throw new InvalidOptionsError('compensate', 'a function, such as () => freeSeat()', compensate)
  }
  checkLimits(options)
}

/** Rejects unknown options, so that a misspelled one is not silently ignored. @throws InvalidOptionsError */
export function checkOptionNames(options: object, known: readonly string[]): void {
  if (typeof options === 'function')
    throw new InvalidOptionsError('options', `an object with ${known.join(', ')}`, options)
  const unknown = Object.keys(options).find((key) => !known.includes(key))
  if (unknown === undefined) return
  throw new InvalidOptionsError(unknown, `left out: it is unknown; known is ${known.join(', ')}`, 'set')
}

function checkLimits({ attempts, timeoutMs }: { readonly attempts?: unknown; readonly timeoutMs?: unknown }): void {
  if (attempts !== undefined && !(typeof attempts === 'number' && attempts >= 1)) {
    throw new InvalidOptionsError('attempts', 'a number from 1', attempts)
  }
  if (timeoutMs !== undefined) checkMs('timeoutMs', timeoutMs)
}

/** Checks the options of `event`. @throws SagaValueError, InvalidOptionsError */
export function eventTimeoutOf(options: EventOptions): number | undefined {
  checkOptionNames(options, ['timeoutMs'])
  if (options.timeoutMs !== undefined) checkMs('timeoutMs', options.timeoutMs)
  return options.timeoutMs
}

/** Checks the options of `define`. @throws SagaValueError, InvalidOptionsError */
export function checkSagaOptions(options: SagaOptions): void {
  checkOptionNames(options, ['deadlineMs', 'version', 'renamed', 'removed', 'added', 'errors', 'replace'])
  const { deadlineMs, version, renamed = {}, removed = [], added = [], errors = [] } = options
  if (deadlineMs !== undefined) checkMs('deadlineMs', deadlineMs)
  if (version !== undefined && !(Number.isSafeInteger(version) && version >= 1))
    throw new InvalidOptionsError('version', 'a whole number from 1', version)
  if (typeof renamed !== 'object' || renamed === null || Array.isArray(renamed))
    throw new InvalidOptionsError('renamed', "an object such as { oldName: 'newName' }", renamed)
  for (const [key, names] of Object.entries({ removed, added })) {
    if (!Array.isArray(names)) throw new InvalidOptionsError(key, 'an array of names', names)
  }
  for (const name of [...Object.entries(renamed).flat(), ...removed, ...added]) checkName('step', name)
  if (!Array.isArray(errors) || errors.some((each) => typeof each !== 'function'))
    throw new InvalidOptionsError('errors', 'an array of classes', errors)
}

/** Checks a reservation before it reserves anything. @throws SagaValueError, InvalidOptionsError */
export function checkReservation(name: string, reservation: object, limits: object): void {
  checkOptionNames(limits, LIMITS)
  checkLimits(limits)
  checkName('reservation', name, RESERVATION_NAME_MAX)
  for (const part of ['try', 'confirm', 'cancel']) {
    const work = (reservation as Readonly<Record<string, unknown>>)[part]
    if (typeof work !== 'function') throw new InvalidOptionsError(part, 'a function', work)
  }
}
