import { createInterface } from 'node:readline/promises'
import { ConcordatError, printable } from '../../base/index.ts'
import { stderrColors } from '../../base/terminal.ts'

/** A dangerous command was not confirmed. */
export class NotConfirmedError extends ConcordatError {
  readonly code = 'NOT_CONFIRMED'
}

interface Terminal {
  readonly input: NodeJS.ReadableStream
  readonly output: NodeJS.WritableStream
}

/** Whether the command can prompt the user. Prompts go to stderr, because stdout is for results. */
export function isAtTerminal(): boolean {
  return process.stdin.isTTY === true && process.stderr.isTTY === true
}

/** Prompts for one line. @throws NotConfirmedError for Ctrl-C and Ctrl-D */
export async function askTerminal(
  phrase: string,
  { input, output }: Terminal = { input: process.stdin, output: process.stderr },
): Promise<string> {
  const terminal = createInterface({ input, output, terminal: true })
  try {
    return await terminal.question(phrase)
  } catch (cause) {
    if ((cause as Error).name !== 'AbortError') throw cause
    output.write('\n')
    throw new NotConfirmedError('Not confirmed. Nothing was changed.', { cause })
  } finally {
    terminal.close()
  }
}

/**
 * Makes the operator type the cluster's name, which prevents a confirmation by habit or in the wrong terminal.
 *
 * @param given the flag's value, for scripts; replaces the prompt
 * @throws NotConfirmedError
 */
export async function confirmCluster(cluster: string, given: string | undefined, flag: string): Promise<void> {
  const typed = given ?? (await ask(cluster))
  if (typed.trim() === cluster) return
  if (typed.trim() === '')
    throw new NotConfirmedError(`Not confirmed. In a script, add ${flag} ${cluster}. Nothing was changed.`)
  throw new NotConfirmedError(
    `${JSON.stringify(typed)} is not the name of this cluster (${cluster}). Nothing was changed.`,
  )
}

/**
 * Makes the operator type a phrase that describes the action.
 *
 * @param yes `--yes` was given: don't prompt
 * @throws NotConfirmedError, also when there is neither a terminal nor `--yes`
 */
export async function confirmPhrase(phrase: string, yes: boolean): Promise<void> {
  if (yes) return
  if (!isAtTerminal())
    throw new NotConfirmedError(
      'This needs a confirmation, and there is no terminal. In a script, add --yes. Nothing was changed.',
    )
  const typed = await askTerminal(stderrColors.red(`Type "${printable(phrase)}" to continue: `))
  if (typed.trim() === phrase) return
  throw new NotConfirmedError(`${JSON.stringify(typed)} is not "${phrase}". Nothing was changed.`)
}

async function ask(cluster: string): Promise<string> {
  if (!isAtTerminal()) return ''
  return await askTerminal(stderrColors.red(`Type the name of the cluster (${printable(cluster)}) to continue: `))
}
