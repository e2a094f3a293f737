import { printable } from './text.ts'

/** The part of a pino logger that is used here; any logger of this shape will do. */
export interface Logger {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}

/** Hooks for pino. JSON leaves some control characters unescaped, and logs are read in terminals. */
export const LOG_HOOKS = { streamWrite: (line: string): string => `${printable(line.trimEnd())}\n` }

/** Writes nothing. */
export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} }

/** Failures must not be silent: without a logger the process would seem to do nothing. */
export const consoleLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: (details, message) => console.warn(`concordat: ${message}`, details),
  error: (details, message) => console.error(`concordat: ${message}`, details),
}

/** Logs a warning that must not go unseen. Without a logger it uses `process.emitWarning`. */
export function warn(logger: Logger, details: object, message: string): void {
  if (logger === silentLogger) process.emitWarning(message, { type: 'ConcordatWarning' })
  else logger.warn(details, message)
}

/** As `warn`, at the level `error`. */
export function logError(logger: Logger, details: object, message: string): void {
  if (logger === silentLogger) warn(logger, details, message)
  else logger.error(details, message)
}
