import { ConcordatError, type Logger } from '../../base/index.ts'

/** The logger of a log without one: a node's troubles must not be silent. The messages say everything. */
export const consoleLog: Logger = {
  debug: () => {},
  info: () => {},
  warn: (_, message) => console.warn(`concordat: ${message}`),
  error: (details, message) => console.error(`concordat: ${message}${placeOf((details as { err?: unknown }).err)}`),
}

/** The stack of the application's own error, for example in `apply`. */
function placeOf(error: unknown): string {
  if (error instanceof ConcordatError) return placeOf(error.cause)
  return error instanceof Error && error.stack !== undefined ? `\n${error.stack}` : ''
}
