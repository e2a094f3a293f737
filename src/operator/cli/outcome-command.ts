import type { Command } from 'commander'
import { printLine } from '../../base/terminal.ts'
import type { Knowledge } from '../../protocol/index.ts'
import { addCoordinatorOptions, type CoordinatorFlags } from './connection-options.ts'
import { addDecidingOptions, type DecidingFlags } from './deciding-database/options.ts'
import { showOutcome } from './deciding-database/outcome.ts'
import { ExitCode } from './exit-code.ts'
import { parseTarget } from './flag-values.ts'
import { askAfterElection } from './leader-requests.ts'
import { printJson } from './output.ts'
import { describeAbort } from './settle/descriptions.ts'

interface OutcomeFlags extends CoordinatorFlags, DecidingFlags {
  readonly settle?: boolean
}

const MEANING: Readonly<Record<string, string>> = {
  committed: 'committed',
  preparing: 'preparing. Votes are still missing; it is decided at its deadline at the latest',
  unknown:
    'unknown. No coordinator has a record of it: it has not asked for a decision, or has used a single database, which commits without one. If it used several, --settle aborts it for good. After a restore or a forced recovery, first check that it did not commit',
  forgotten: 'forgotten. It ended long ago, either aborted or committed on every branch',
}

const FOREIGN =
  'unknown. It was not begun against this log, and another log may have committed it. To see its branches: concordat settle TXID'

/** `concordat outcome TXID`: shows how one transaction ended. */
export function addOutcomeCommand(program: Command): void {
  addDecidingOptions(addCoordinatorOptions(program.command('outcome')))
    .description('show whether a transaction committed or aborted')
    .argument('<txid>', "a txid, or a branch's gid as a database shows it (cdt_…)")
    .option('--settle', 'abort it for good if there is no record of it; only for a transaction over several databases')
    .action(async (text: string, flags: OutcomeFlags) => {
      if (flags.decideIn !== undefined) return await showOutcome(flags, parseTarget(text), flags.settle === true)
      const { txid, cluster } = parseTarget(text)
      const found = await askAfterElection(flags, { method: 'outcome', txid, cluster, settle: flags.settle === true })
      if (flags.json) printJson({ txid, ...found })
      else printLine(`${txid}: ${describe(found)}`)
      if (found.kind === 'unknown') process.exitCode = ExitCode.failed
    })
}

function describe(found: Knowledge & { readonly foreign?: true }): string {
  if (found.foreign) return FOREIGN
  return found.kind === 'aborted' ? `aborted (${describeAbort(found)})` : (MEANING[found.kind] ?? found.kind)
}
