import { type Colors, stderrColors, stdoutColors } from './colors.ts'
import { printable } from './index.ts'

// Commands print strings that others chose: reasons, names in a database, a saga's errors. So everything that they print
// is escaped here, and styles are added afterwards. A lint rule keeps `console` out of the commands.

type Style = 'bold' | 'dim' | 'red' | 'green' | 'yellow' | 'cyan'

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
