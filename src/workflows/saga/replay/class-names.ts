import { type Logger, withCauses } from '../../../base/index.ts'
import { UnsafeCallError } from '../../../databases/sql/index.ts'
import { Refused } from '../errors.ts'

// The journal stores an error with the names of its classes, and a minifier chooses different names in each build.

/** A minifier's first 3,000 names have one or two characters. */
const MINIFIED_LENGTH_MAX = 2

/** Detects minified error classes. With `strict`, each method throws `UnsafeCallError`; otherwise it warns once. */
export class ClassNameCheck {
  readonly #isStrict: boolean
  readonly #logger: Logger
  #hasWarned = false

  constructor(isStrict: boolean, logger: Logger) {
    this.#isStrict = isStrict
    this.#logger = logger
  }

  /** Finds a bundle that includes Concordat. The other methods find one that leaves it out. */
  checkBundle(): void {
    if (!Refused.name.includes('Refused')) this.#report(Refused.name)
  }

  checkClass({ name }: { readonly name: string }): void {
    if (name.length <= MINIFIED_LENGTH_MAX) this.#report(name)
  }

  /** Subclasses of `Refused` need not be listed in `errors`, so they are first seen when a step throws them. */
  checkThrown(thrown: unknown): void {
    for (const error of withCauses(thrown)) if (error instanceof Refused) this.checkClass(error.constructor)
  }

  #report(name: string): void {
    const message =
      `an error class is named "${name}", which suggests that a minifier has renamed the classes of this program. ` +
      '`instanceof` in a saga can then be wrong for a stored error. Keep class names, as described in docs/operating/install.md'
    if (this.#isStrict) throw new UnsafeCallError(message)
    if (!this.#hasWarned) this.#logger.warn({}, message)
    this.#hasWarned = true
  }
}
