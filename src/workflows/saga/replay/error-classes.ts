// `instanceof` must give the same answer for a stored error in every run of a saga. A class is identified by the first of:
//
// 1. its name, unless a minifier has chosen that: the next build may give it to another class;
// 2. the class itself, while the definition that stored the error is in memory;
// 3. its position in the option `errors`, while that list has the same length.
//
// Otherwise the answer is unknown, and the saga does not continue.
import { randomBytes } from 'node:crypto'
import { refuse } from '../../../databases/sql/index.ts'
import { Refused, restoredRefusals } from '../errors.ts'
import type { StoredClass, StoredError } from '../journal/notes.ts'
import type { ErrorClass, SagaOptions } from '../saga.ts'

/** Receives the refusal if it is unknown whether a stored error is an instance of a class. */
export type OnDoubt = (doubt: Error) => void

/** A minifier's first 3,000 names have one or two characters. */
const MINIFIED_LENGTH_MAX = 2
const REFUSED = 'Refused'
const BUILT_IN: readonly ErrorClass[] = [TypeError, RangeError, SyntaxError]

const PROCESS_ID = randomBytes(9).toString('base64url')
const ids = new WeakMap<object, string>()
let idCount = 0
/** A function may throw a restored error again. */
const restored = new WeakMap<object, StoredClass>()

export function storeClass(error: object, options: SagaOptions): StoredClass {
  const known = restored.get(error)
  if (known !== undefined) return known
  const prototypes: object[] = []
  for (let at = Object.getPrototypeOf(error); at !== null && at !== Object.prototype; at = Object.getPrototypeOf(at))
    prototypes.push(at)
  const classes = prototypes.map((each) => (each === Refused.prototype ? REFUSED : String(each.constructor?.name)))
  if (applicationClassesIn(classes).length === 0) return { classes }
  const listed = options.errors?.map(({ prototype }) => prototypes.includes(prototype))
  return { classes, listed, ids: [options, ...prototypes].map(idOf) }
}

/** Earlier releases stored the name that a bundler had given to `Refused`. */
export function isRefusal({ classes, fields }: StoredError): boolean {
  return classes.includes(REFUSED) || fields.code === 'SAGA_REFUSED'
}

/** Gives `error` the prototype of the nearest known class. */
export function restoreClass(error: Error, stored: StoredError, options: SagaOptions, onDoubt: OnDoubt): void {
  const { classes, listed, ids } = stored
  const doubt = (asked: ErrorClass): Error => {
    const refusal = refuse(
      `it is unknown whether the stored error "${stored.message}" is an instance of the class "${asked.name}", because a minifier has renamed classes. ` +
        'Test one of its fields instead, or restore the option errors of define(). For new sagas, list the class there',
    )
    onDoubt(refusal)
    return refusal
  }
  if (isRefusal(stored)) Object.setPrototypeOf(error, Refused.prototype)
  for (const known of [...BUILT_IN, ...(options.errors ?? [])]) {
    const answer = isInstance(stored, known, options)
    if (answer === undefined) doubt(known)
    else if (answer && !Object.prototype.isPrototypeOf.call(known.prototype, error))
      Object.setPrototypeOf(error, known.prototype)
  }
  restored.set(error, { classes, listed, ids })
  if (!isRefusal(stored)) return
  restoredRefusals.set(error, (asked) => {
    const answer = isInstance(stored, asked, options)
    if (answer === undefined) throw doubt(asked)
    return answer
  })
}

function isInstance(stored: StoredError, asked: ErrorClass, options: SagaOptions): boolean | undefined {
  const { classes, listed, ids } = stored
  const { errors = [] } = options
  const own = applicationClassesIn(classes)
  if (isKept(asked.name) && classes.includes(asked.name)) return true
  if (own.length === 0 || BUILT_IN.includes(asked) || [asked.name, ...own].every(isKept)) return false
  // Such an error has not been an instance in any run. It often comes from a library that is published minified.
  if (!isRefusal(stored) && (ids === undefined ? isKept(asked.name) : !listed?.includes(true))) return false
  if (ids?.[0] === idOf(options)) return ids.includes(idOf(asked.prototype))
  return listed?.length === errors.length ? listed[errors.indexOf(asked)] : undefined
}

/** The names before the first class that every build has. */
function applicationClassesIn(classes: readonly string[]): readonly string[] {
  const end = classes.findIndex((name) => [REFUSED, Error.name, ...BUILT_IN.map((each) => each.name)].includes(name))
  return end < 0 ? classes : classes.slice(0, end)
}

function isKept(name: string): boolean {
  return name.length > MINIFIED_LENGTH_MAX
}

function idOf(object: object): string {
  return ids.getOrInsertComputed(object, () => `${PROCESS_ID}.${idCount++}`)
}
