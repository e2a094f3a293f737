import { scrub, scrubError, scrubText } from './scrub.ts'
import { printable } from './text.ts'

/** The part of a pino logger that is used here; any logger of this shape will do. */
export interface Logger {
  debug(fields: object, message: string): void
  info(fields: object, message: string): void
  warn(fields: object, message: string): void
  error(fields: object, message: string): void
}

/** Hooks for the commands' own pino. JSON leaves some control characters unescaped, and logs are read in terminals. */
export const LOG_HOOKS = {
  logMethod(this: unknown, [first, ...rest]: readonly unknown[], write: (...args: never[]) => void): void {
    Reflect.apply(write, this, [typeof first === 'object' ? scrubFields(first!) : scrub(first), ...rest.map(scrub)])
  },
  streamWrite: (line: string): string => `${printable(line.trimEnd())}\n`,
}

/** Wraps an application's logger, so that it receives no credentials and no requests. */
export function scrubbing(logger: Logger): Logger {
  if (logger === silentLogger) return logger
  const at = (level: keyof Logger) => (fields: object, message: string) =>
    logger[level](scrubFields(fields), scrubText(message))
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}

function scrubFields(fields: object): object {
  const isError = (key: string, value: unknown): boolean => key === 'err' && value !== undefined
  return Object.fromEntries(
    Object.entries(fields).map(([key, value]) => [key, isError(key, value) ? scrubError(value) : scrub(value)]),
  )
}

/** Writes nothing. */
export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} }

/** Failures must not be silent: without a logger the process would seem to do nothing. */
export const consoleLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: (details, message) => console.warn(`concordat: ${message}`, details),
  error: (details, message) => console.error(`concordat: ${message}`, details),
}

/** For code that has no logger. */
export function emitWarning(message: string, detail = ''): void {
  process.emitWarning(scrubText(message), { type: 'ConcordatWarning', ...(detail && { detail: scrubText(detail) }) })
}

/** Logs a warning that must not go unseen. Without a logger it uses `process.emitWarning`. */
export function warn(logger: Logger, details: object, message: string): void {
  if (logger === silentLogger) emitWarning(message)
  else logger.warn(details, message)
}

/** As `warn`, at the level `error`. */
export function logError(logger: Logger, details: object, message: string): void {
  if (logger === silentLogger) warn(logger, details, message)
  else logger.error(details, message)
}
