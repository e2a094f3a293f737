import type { Command } from 'commander'
import { bold, printLine, red } from '../../../base/terminal.ts'
import type { LateDecisions } from '../../../coordinator/admin-api/index.ts'
import { leaderOf, type NodeStatus, type StatusAnswer, tryStatus } from '../../../coordinator/admin-api/index.ts'
import { addCoordinatorOptions, askOptions, type CoordinatorFlags } from '../connection-options.ts'
import { ExitCode } from '../exit-code.ts'
import { describeBytes, describeMs, printTable, report } from '../output.ts'
import { explainLeaderless } from './leaderless.ts'

const NO_RESOURCES =
  'No databases are configured on the leader (`resources`), so branches that an application leaves in doubt are not settled and keep their locks.'

/** `concordat status`: shows each coordinator's own view side by side. */
export function addStatusCommand(program: Command): void {
  addCoordinatorOptions(program.command('status'))
    .description('show the state of coordinators, transactions, databases and participants')
    .action(async (flags: CoordinatorFlags) => {
      const answers = await Promise.all(flags.coordinators.map((address) => tryStatus(address, askOptions(flags))))
      report(flags, answers, print)
      if (answers.some(({ status }) => status !== undefined)) return
      process.exitCode = answers.some(({ denied }) => denied) ? ExitCode.failed : ExitCode.unavailable
    })
}

function print(answers: readonly StatusAnswer[]): void {
  const leader = leaderOf(answers)
  printTable(
    ['NODE', 'ADDRESS', 'ROLE', 'TERM', 'COMMIT', 'APPLIED', 'LAG', 'LOG', 'MEMORY', 'UP'],
    answers.map((answer) => row(answer, leader)),
  )
  for (const { address, error } of answers)
    if (error !== undefined) printLine(red(error.startsWith(address) ? error : `${address}: ${error}`))
  if (leader === undefined) {
    printLine(red(`\n${explainLeaderless(answers)}`))
    return
  }
  printTransactions(leader)
  printDatabases(leader)
  printParticipants(leader)
  printOrphans(leader)
  printGuard(leader)
}

function printParticipants({ participants }: NodeStatus): void {
  if (participants.length === 0) return
  printLine('')
  printTable(
    ['PARTICIPANT', 'INSTANCES'],
    participants.map(({ name, instances }) => [
      name,
      instances === 0 ? 'none: its branches wait for one' : String(instances),
    ]),
  )
  for (const { name, late } of participants) if (late !== undefined) printLine(red(describeLate(name, late)))
}

function describeLate(name: string, { count, oldestMs }: LateDecisions): string {
  const what =
    count === 1
      ? `a decision for ${describeMs(oldestMs)}`
      : `${count} decisions, the oldest for ${describeMs(oldestMs)}`
  return `${name} has not acknowledged ${what}: its branches keep their locks. See: concordat in-doubt`
}

function printOrphans({ orphans, logId }: NodeStatus): void {
  for (const { name, count } of orphans) {
    const what = count === 1 ? '1 orphaned branch keeps its' : `${count} orphaned branches keep their`
    printLine(
      red(
        `\n${what} locks in ${name}, and only an operator can end ${count === 1 ? 'it' : 'them'}. See: concordat in-doubt`,
      ),
    )
  }
  if (logId === null)
    printLine(
      '\nThis log has no identity yet, so it can’t tell its own transactions from those of another log. Upgrade and start every coordinator.',
    )
}

function printGuard({ guard }: NodeStatus): void {
  if (guard === undefined) return
  printLine(
    red(
      `\nA part of the log was lost. Transactions begun before ${new Date(guard.beforeMs).toISOString()} that are missing in it stay undecided. See: concordat guard`,
    ),
  )
}

function row({ address, status }: StatusAnswer, leader: NodeStatus | undefined): readonly string[] {
  if (status === undefined) return ['?', address, 'no answer']
  const lag = leader?.members.find(({ node }) => node === status.node)?.lag
  return [
    String(status.node),
    address,
    roleOf(status),
    String(status.term),
    String(status.commitIndex),
    String(status.lastApplied),
    lag === undefined ? '-' : String(lag),
    describeBytes(status.log.bytesOnDisk) + (status.log.spaceLow ? ' DISK FULL' : ''),
    describeBytes(status.residentBytes),
    describeMs(status.uptimeMs),
  ]
}

function roleOf({ removed, role, serving }: NodeStatus): string {
  if (removed) return 'removed'
  return role === 'leader' && !serving ? 'leader (starting)' : role
}

function printTransactions({ cluster, logId, transactions }: NodeStatus): void {
  const { preparing, decided, finished, committed, aborted, heuristics, settlements } = transactions
  printLine(bold(`\nTransactions of ${cluster}`), logId ? ` (log ${logId})` : '')
  printLine(`  open: ${preparing} waiting for votes, ${decided} decided but not acknowledged by every branch`)
  printLine(`  finished and remembered: ${finished}; decided in this log: ${committed} committed, ${aborted} aborted`)
  if (heuristics > 0)
    printLine(
      red(
        `  ${heuristics} branches did not end as decided, or their result is unknown. See: concordat list --state heuristic`,
      ),
    )
  if (settlements > 0)
    printLine(
      red(
        `  ${settlements} manual overrides went against the decision, or their result is unknown. See: concordat in-doubt`,
      ),
    )
}

function printDatabases({ transactions, resources, participants, unconfigured }: NodeStatus): void {
  if (resources.length === 0 && participants.length === 0) {
    if (transactions.decided > 0) printLine(red(`\n${NO_RESOURCES}`))
    return
  }
  if (resources.length > 0) {
    printLine('')
    printTable(
      ['RESOURCE', 'IN DOUBT', 'OLDEST', 'STATE'],
      resources.map(({ name, inDoubt, oldestMs, error }) => [
        name,
        inDoubt === undefined ? '?' : String(inDoubt),
        oldestMs === undefined ? '-' : describeMs(oldestMs),
        error ?? (inDoubt === undefined ? 'not scanned yet' : 'ok'),
      ]),
    )
  }
  for (const { name, branches } of unconfigured)
    printLine(
      red(
        `\nDatabase ${name} is not configured on the leader (resources), so ${branches} decided branches there keep their locks. Configure it on every coordinator.`,
      ),
    )
}
