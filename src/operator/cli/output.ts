import { inspect } from 'node:util'
import { CommanderError } from 'commander'
import { ConcordatError, printable, toError } from '../../base/index.ts'
import { bold, dim, printLine, printStderr, red } from '../../base/terminal.ts'
import { AdminRefusedError } from '../../coordinator/admin-api/index.ts'

/** Prints a value as one line of JSON. */
export function printJson(value: unknown): void {
  printLine(JSON.stringify(value))
}

/** Prints a command's result: as one line of JSON with `--json`, and otherwise in human-readable form. */
export function report<T>(
  { json }: { readonly json?: boolean | undefined },
  result: T,
  print: (result: T) => void,
): void {
  if (json) printJson(result)
  else print(result)
}

/** Prints rows under their headers, each column as wide as its widest cell. */
export function printTable(heads: readonly string[], cells: readonly (readonly string[])[]): void {
  // Escape control characters first, because that changes the widths.
  const rows = cells.map((row) => row.map(printable))
  const widths = heads.map((head, column) => Math.max(head.length, ...rows.map((row) => row[column]?.length ?? 0)))
  const line = (row: readonly string[]): string =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join('  ')
      .trimEnd()
  printLine(bold(line(heads)))
  for (const row of rows) printLine(line(row))
}

/** With `--json`, the last line of stdout is the error when a command fails. */
export function printJsonError(error: unknown): void {
  printJson({ error: plainError(error) })
}

function plainError(error: unknown): object {
  const { message } = toError(error)
  if (error instanceof CommanderError) return { code: 'CALL_INVALID', message, retryable: false }
  if (!(error instanceof ConcordatError)) return { code: 'INTERNAL', message, retryable: false }
  const { code, retryable } = error
  return { code, ...(error instanceof AdminRefusedError && { refusal: error.refusal }), message, retryable }
}

/** Prints an error to stderr. Unexpected errors keep their stack, for a bug report. */
export function printError(error: unknown): void {
  if (error instanceof ConcordatError) printMessage(error.message, codeOf(error))
  else printMessage(error instanceof Error ? (error.stack ?? error.message) : inspect(error))
}

/** Prints to stderr. Further lines are indented, so that a string in the message can't pass for other output. */
export function printMessage(message: string, code?: string): void {
  const lines = message.split('\n')
  for (const [index, line] of lines.entries()) {
    const start = index === 0 ? [red('concordat:'), ' '] : [line.startsWith('  ') ? '' : '  ']
    const end = index === lines.length - 1 && code !== undefined ? [dim(` [${code}]`)] : []
    printStderr(...start, line, ...end)
  }
}

/** The code as docs/reference/errors.md lists it; a refusal adds the coordinator's code. */
function codeOf(error: ConcordatError): string {
  return error instanceof AdminRefusedError ? `${error.code}: ${error.refusal}` : error.code
}

/** Formats a duration, such as `2 min 5 s`. */
export function describeMs(ms: number): string {
  const [tenths, seconds, minutes] = [Math.round(ms / 100), Math.round(ms / 1_000), Math.round(ms / 60_000)]
  if (Math.round(ms) < 1_000) return `${Math.round(ms)} ms`
  if (tenths < 600) return `${tenths / 10} s`
  if (seconds < 3_600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`
  return `${Math.floor(minutes / 60)} h ${minutes % 60} min`
}

/** Formats a size, such as `1.4 MB`. */
export function describeBytes(bytes: number): string {
  if (bytes < 1e6) return `${Math.round(bytes / 1e3)} kB`
  if (bytes < 1e9) return `${Math.round(bytes / 1e5) / 10} MB`
  return `${Math.round(bytes / 1e8) / 10} GB`
}
