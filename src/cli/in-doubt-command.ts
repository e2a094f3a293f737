import { type Command, Option } from 'commander'
import { askOwnInDoubt, type InDoubtAnswer } from '../server/asking/index.ts'
import { addCoordinatorOptions, askOptions, type CoordinatorFlags, wholeNumber } from './coordinator-option.ts'
import { ExitCode } from './exit-code.ts'
import { printInDoubt } from './in-doubt-print.ts'
import { printJson } from './output.ts'
import { insist, waitMsOf } from './patience.ts'

interface InDoubtFlags extends CoordinatorFlags {
  readonly limit: number
}

/** `concordat in-doubt`: lists prepared branches, with their decisions and what they block. */
export function addInDoubtCommand(program: Command): void {
  addCoordinatorOptions(program.command('in-doubt'))
    .description(
      'list branches in doubt in databases, services and key-value stores: age, decision, and what they block',
    )
    .addOption(
      new Option('--limit <n>', 'list at most this many branches, oldest first').default(50).argParser(wholeNumber),
    )
    .action(async (flags: InDoubtFlags) => {
      const answer = await ask(flags)
      if (flags.json) printJson(answer)
      else printInDoubt(answer)
      if (!isComplete(answer)) process.exitCode = ExitCode.failed
    })
}

/** Asks the leader; without one, any coordinator, which still knows past decisions and can look into the databases. */
async function ask(flags: InDoubtFlags): Promise<InDoubtAnswer> {
  const question = { limit: flags.limit, waitMs: waitMsOf(flags) }
  const options = askOptions(flags)
  try {
    // Long enough for an election.
    const patience = { unreachableMs: flags.timeout, refusedMs: 0 }
    return await insist(flags.coordinators, { method: 'in-doubt', ...question }, options, patience)
  } catch (error) {
    for (const address of flags.coordinators) {
      const answer = await askOwnInDoubt(address, question, options).catch(() => undefined)
      if (answer !== undefined) return answer
    }
    throw error
  }
}

/** Whether every place could be read and every decision is current. */
function isComplete({ current, resources }: InDoubtAnswer): boolean {
  return current && resources.length > 0 && resources.every(({ error }) => error === undefined)
}
