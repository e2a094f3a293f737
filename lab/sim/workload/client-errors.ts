import { InvariantError } from '../../../src/base/index.ts'

/** Whether the error shows a bug in the product, and is not one of its documented errors. */
export function isMistake(thrown: unknown): thrown is Error {
  return (
    thrown instanceof InvariantError ||
    thrown instanceof TypeError ||
    thrown instanceof ReferenceError ||
    thrown instanceof RangeError
  )
}
