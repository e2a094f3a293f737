import { ConcordatError, type Logger } from '../../base/index.ts'

/**
 * The default logger, so that a node's problems are never silent. It omits the fields, because each message is
 * self-contained.
 */
export const consoleLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: (_, message) => console.warn(`concordat: ${message}`),
  error: (details, message) => console.error(`concordat: ${message}${stackOf((details as { err?: unknown }).err)}`),
}

/** The stack of the application's own error, for example in `apply`. */
function stackOf(error: unknown): string {
  if (error instanceof ConcordatError) return stackOf(error.cause)
  return error instanceof Error && error.stack !== undefined ? `\n${error.stack}` : ''
}
