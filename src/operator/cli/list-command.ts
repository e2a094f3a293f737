import { type Command, Option } from 'commander'
import { printLine } from '../../base/terminal.ts'
import { resourceOfJoined, type TransactionView } from '../../protocol/index.ts'
import { addCoordinatorOptions, type CoordinatorFlags } from './connection-options.ts'
import { wholeNumber } from './flag-values.ts'
import { askAfterElection } from './leader-requests.ts'
import { printTable, report } from './output.ts'
import { describeAbort } from './settle/descriptions.ts'

const STATES = ['open', 'preparing', 'committed', 'aborted', 'heuristic'] as const

interface ListFlags extends CoordinatorFlags {
  readonly state: (typeof STATES)[number]
  readonly limit: number
}

/** `concordat list`: lists open transactions and those that need an operator. */
export function addListCommand(program: Command): void {
  addCoordinatorOptions(program.command('list'))
    .description('list transactions that are open or need an operator')
    .addOption(
      new Option(
        '--state <state>',
        'only those in this state; committed and aborted mean that a branch has not acknowledged the decision yet',
      )
        .choices(STATES)
        .default('open'),
    )
    .option('--limit <n>', 'list at most this many', wholeNumber, 50)
    .action(async (flags: ListFlags) => {
      report(flags, await askAfterElection(flags, { method: 'list', state: flags.state, limit: flags.limit }), print)
    })
}

function print(found: readonly TransactionView[]): void {
  if (found.length === 0) {
    printLine('No such transactions.')
    return
  }
  printTable(
    ['TXID', 'STATE', 'BRANCHES', 'NOTE'],
    found.map((each) => [
      each.txid,
      each.state,
      each.branches
        .map(({ branch, participant }) => `${branch}:${resourceOfJoined(participant) ?? participant}`)
        .join(' ') || '-',
      note(each),
    ]),
  )
}

function note({ outcome, heuristics, heuristicMixed }: TransactionView): string {
  const notes = heuristics.map(
    ({ branch, found }) => `branch ${branch} ${found === 'none' ? 'ended, result unknown' : `was ${found}`}`,
  )
  if (heuristicMixed) notes.push('MIXED: branches ended differently')
  if (outcome?.kind === 'aborted') notes.push(describeAbort(outcome))
  return notes.join('; ')
}
