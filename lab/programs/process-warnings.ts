import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Interpreter } from './interpreter.ts'

/** Concordat emits a warning once in each process, so an earlier round may have caused it. */
const emitted: Error[] = []
process.on('warning', (warning) => emitted.push(warning))

/** How many warnings of the process match `pattern`. */
export async function countWarnings(pattern: RegExp): Promise<number> {
  // Node.js emits a warning in a later tick.
  await nextTurn()
  return emitted.filter((warning) => pattern.test(String(warning))).length
}

export async function expectWarning(interpreter: Interpreter, pattern: RegExp): Promise<void> {
  interpreter.expect((await countWarnings(pattern)) > 0, 'missing-warning', `no warning matches ${pattern}`)
}
