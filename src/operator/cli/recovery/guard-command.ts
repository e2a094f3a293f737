import type { Command } from 'commander'
import { bold, printLine, printLines } from '../../../base/terminal.ts'
import type { LeaderQuestions } from '../../../coordinator/admin-api/index.ts'
import { addCoordinatorOptions, type CoordinatorFlags } from '../connection-options.ts'
import { askAfterElection, askWithRetry } from '../leader-requests.ts'
import { report } from '../output.ts'
import { ReasonMissingError } from '../override-options.ts'

/** `concordat guard`: shows and lifts the guard on transactions whose decisions may be lost. */
export function addGuardCommand(program: Command): void {
  const guard = program
    .command('guard')
    .description(
      'after a restore or forced recovery: show or lift the guard on transactions whose decisions may be lost',
    )
  addCoordinatorOptions(guard.command('show', { isDefault: true }))
    .description('show which transactions are guarded, and how to settle them')
    .action(async (flags: CoordinatorFlags) => report(flags, await askAfterElection(flags, { method: 'guard' }), print))
  addCoordinatorOptions(guard.command('lift'))
    .description(
      'lift the guard. Settle the guarded branches first: those that are still prepared stay until `concordat settle` ends them',
    )
    .requiredOption('--reason <text>', 'what was settled, and on what evidence; stored in the replicated log')
    .action(async (flags: CoordinatorFlags & { readonly reason: string }) => {
      const reason = flags.reason.trim()
      if (reason === '')
        throw new ReasonMissingError(
          'Lifting the guard needs a reason. Add --reason "…" with what was settled, and on what evidence',
        )
      report(flags, await askWithRetry(flags, { method: 'guard.lift', reason }, { refusedMs: flags.timeout }), print)
    })
}

function print({ guard }: LeaderQuestions['guard']['answer']): void {
  if (guard === null) {
    printLine('No transactions are guarded.')
    return
  }
  const from = guard.fromMs === 0 ? 'the beginning' : new Date(guard.fromMs).toISOString()
  printLines([
    bold(`Guarded: transactions begun from ${from} to ${new Date(guard.beforeMs).toISOString()}`),
    'that this log has not decided. A part of the log was lost, perhaps with their decisions, so the coordinators decide',
    'nothing about them: prepared branches keep their locks, and outcome() throws CoordinatorUnavailableError',
    'for them, or returns "unknown" if it is given waitMs.',
    '\nWhat to do:',
    '  1. Run concordat in-doubt. It marks the affected branches with (guarded). The resolver finishes all others.',
    '  2. Settle each guarded transaction. If one of its branches committed, or its application saw "committed", commit',
    '     the rest. If one was rolled back, roll back the rest. If all are still prepared, roll them all back:',
    '       concordat settle TXID --branch N --commit --without-decision --reason "how you know"',
    '  3. Lift the guard: concordat guard lift --reason "what you found"',
  ])
}
