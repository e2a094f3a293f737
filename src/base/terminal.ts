// Terminal output of the commands and the demo. Not in index.ts, so that applications do not open stdout and stderr.
import { styleText } from 'node:util'
import { printable } from './text.ts'

const STYLES = ['bold', 'dim', 'red', 'green', 'yellow', 'cyan', 'magenta'] as const
type Style = (typeof STYLES)[number]
type Colors = Readonly<Record<Style, (text: string) => string>>

/**
 * Enables colors only if the stream is a terminal. `NO_COLOR` (no-color.org) disables colors, and `FORCE_COLOR` enables
 * them. Node's own detection is not used, because it prints a warning and colors if both are set.
 */
function colorsOf(stream: NodeJS.WriteStream): Colors {
  const { NO_COLOR = '', FORCE_COLOR = '' } = process.env
  const isEnabled = NO_COLOR === '' && ((FORCE_COLOR !== '' && FORCE_COLOR !== '0') || stream.isTTY)
  const colorOf = (style: Style) => (text: string) =>
    isEnabled ? styleText(style, text, { validateStream: false }) : text
  return Object.fromEntries(STYLES.map((style) => [style, colorOf(style)])) as Colors
}

export const stdoutColors = colorsOf(process.stdout)
export const stderrColors = colorsOf(process.stderr)

// Commands print untrusted strings: reasons, names in a database, a saga's errors. So all output is escaped here, and
// styles are added afterwards. A lint rule keeps `console` out of the commands.

/** A part of a line. */
type Part = string | { readonly style: Style; readonly text: string }

const styled =
  (style: Style) =>
  (text: string): Part => ({ style, text })

export const bold = styled('bold')
export const dim = styled('dim')
export const red = styled('red')
export const green = styled('green')
export const yellow = styled('yellow')
export const cyan = styled('cyan')

/** Prints one line to stdout, with its control characters escaped. A leading `\n` prints an empty line before it. */
export function printLine(...parts: readonly Part[]): void {
  console.log(render(parts, stdoutColors))
}

export function printLines(lines: readonly Part[]): void {
  for (const line of lines) printLine(line)
}

/** Like `printLine`, to stderr. */
export function printStderr(...parts: readonly Part[]): void {
  console.error(render(parts, stderrColors))
}

function render(parts: readonly Part[], colors: Colors): string {
  const rendered = parts.map((part, index) => {
    const text = typeof part === 'string' ? part : part.text
    const gap = index === 0 && text.startsWith('\n') ? '\n' : ''
    const escaped = printable(text.slice(gap.length))
    return gap + (typeof part === 'string' ? escaped : colors[part.style](escaped))
  })
  return rendered.join('')
}
