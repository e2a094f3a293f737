import type { Command } from 'commander'
import { printLine } from '../../../base/terminal.ts'
import { addCoordinatorOptions, type CoordinatorFlags } from '../connection-options.ts'
import { wholeNumber } from '../flag-values.ts'
import { askWithRetry } from '../leader-requests.ts'
import { printJson } from '../output.ts'

/** `concordat transfer [NODE]`: makes another coordinator the leader. */
export function addTransferCommand(program: Command): void {
  addCoordinatorOptions(program.command('transfer'))
    .description('hand the leadership to another voter; takes about one round trip')
    .argument('[node]', 'the new leader (default: the most up-to-date voter)', wholeNumber)
    .action(async (node: number | undefined, flags: CoordinatorFlags) => {
      const found = await askWithRetry(flags, { method: 'transfer', node })
      if (flags.json) printJson(found)
      else printLine(`Node ${found.leader} ${found.already ? 'is already the' : 'is now the'} leader.`)
    })
}
