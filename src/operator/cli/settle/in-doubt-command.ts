import type { Command } from 'commander'
import { askOwnInDoubt, type InDoubtAnswer } from '../../../coordinator/admin-api/index.ts'
import { addCoordinatorOptions, askOptions, type CoordinatorFlags } from '../connection-options.ts'
import { listInDoubt } from '../deciding-database/in-doubt.ts'
import { addDecidingOptions, type DecidingFlags } from '../deciding-database/options.ts'
import { ExitCode } from '../exit-code.ts'
import { wholeNumber } from '../flag-values.ts'
import { askWithRetry, waitMsOf } from '../leader-requests.ts'
import { report } from '../output.ts'
import { printInDoubt } from './in-doubt-output.ts'
import { directDatabaseOption, listOrphans } from './orphans.ts'

interface InDoubtFlags extends CoordinatorFlags, DecidingFlags {
  readonly limit: number
  readonly database?: readonly string[]
}

/** `concordat in-doubt`: lists prepared branches, with their decisions and what they block. */
export function addInDoubtCommand(program: Command): void {
  addDecidingOptions(addCoordinatorOptions(program.command('in-doubt')))
    .description(
      'list branches in doubt in databases, services and key-value stores: age, decision, and what they block',
    )
    .option('--limit <n>', 'list at most this many branches, oldest first', wholeNumber, 50)
    .addOption(directDatabaseOption())
    .action(async (flags: InDoubtFlags) => {
      if (flags.decideIn !== undefined) return await listInDoubt(flags, flags.limit)
      const { database } = flags
      if (database !== undefined) return await listOrphans({ ...flags, database }, flags.limit)
      const answer = await ask(flags)
      report(flags, answer, printInDoubt)
      if (!isComplete(answer)) process.exitCode = ExitCode.failed
    })
}

/** Asks the leader; without one, any coordinator, which still knows past decisions and can inspect the databases. */
async function ask(flags: InDoubtFlags): Promise<InDoubtAnswer> {
  const question = { limit: flags.limit, waitMs: waitMsOf(flags) }
  try {
    return await askWithRetry(flags, { method: 'in-doubt', ...question })
  } catch (error) {
    for (const address of flags.coordinators) {
      const answer = await askOwnInDoubt(address, question, askOptions(flags)).catch(() => undefined)
      if (answer !== undefined) return answer
    }
    throw error
  }
}

/** Whether every database and participant could be read and every decision is current. */
function isComplete({ current, resources }: InDoubtAnswer): boolean {
  return current && resources.length > 0 && resources.every(({ error }) => error === undefined)
}
