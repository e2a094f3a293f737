import { type Command, InvalidArgumentError } from 'commander'
import { printLine } from '../../../base/lines.ts'
import type { Override } from '../../../workflows/saga/index.ts'
import { confirmWords } from '../confirmation.ts'
import { type OperatorFlags, reasonOf, whoIs } from '../operator.ts'
import { printJson } from '../output.ts'
import { addDatabaseOptions, type SagaFlags, within } from './database-options.ts'

export const BY = 'name of the operator; stored with the saga (default: this user at this machine)'

interface OverrideFlags extends SagaFlags, OperatorFlags {
  readonly yes?: boolean
}

/** `concordat saga skip` and `answer`: a person decides about a step of a stuck saga. */
export function addOverrideCommands(saga: Command): void {
  addOverrideOptions(saga.command('skip'))
    .description('leave out the compensation or the confirmation of a step, because you have dealt with it')
    .action((name: string, id: string, step: string, flags: OverrideFlags) =>
      decide(name, id, { action: 'skip', step }, flags),
    )
  addOverrideOptions(saga.command('answer'))
    .description('give a step its result by hand; its compensation or confirmation gets it')
    .requiredOption('--result <json>', 'the result, as JSON', parseJson)
    .action((name: string, id: string, step: string, flags: OverrideFlags & { readonly result: string }) =>
      decide(name, id, { action: 'answer', step, result: flags.result }, flags),
    )
}

function addOverrideOptions(command: Command): Command {
  return addDatabaseOptions(command)
    .argument('<name>')
    .argument('<id>')
    .argument('<step>', 'as "concordat saga show" names it')
    .option('--reason <text>', 'why; stored with the saga')
    .option('--by <name>', BY)
    .option('--yes', 'do not ask for confirmation, for scripts')
}

async function decide(name: string, id: string, override: Override, flags: OverrideFlags): Promise<void> {
  await within(flags, async (sagas) => {
    const effect = await sagas.foresee(name, id, override)
    if (!flags.json) printLine(`${name} ${id} is stuck. If you go on, ${effect}. Then the saga goes on.`)
    const words = `${override.action} ${override.step}`
    const reason = await reasonOf(flags, words, 'with the saga')
    await confirmWords(words, flags.yes === true)
    await sagas.override(name, id, override, { by: whoIs(flags), reason })
    if (flags.json) printJson({ done: true, effect })
    else printLine('It goes on.')
  })
}

/** The text as a saga stores it. */
export function parseJson(text: string): string {
  try {
    return JSON.stringify(JSON.parse(text))
  } catch {
    throw new InvalidArgumentError(`It is not JSON. Write a string in double quotes: '"like this"'.`)
  }
}
