import type { Command } from 'commander'
import { bold, printLine, printLines, printStderr, red } from '../../../base/terminal.ts'
import type { DirectoryReport, Forced } from '../../backup/index.ts'
import { confirmCluster } from '../confirmation.ts'
import { ExitCode } from '../exit-code.ts'
import { describeBytes, printJson } from '../output.ts'

interface RecoverFlags {
  readonly data: string
  readonly forceNewCluster?: boolean
  readonly yesLoseData?: string
  readonly address?: string
  readonly reason: string
  readonly json?: boolean
}

/** `concordat recover`: inspects a stopped node's data; the last resort when the majority is lost for good. */
export function addRecoverCommand(program: Command): void {
  program
    .command('recover')
    .description(
      'inspect the data directory of a stopped node; when the majority is lost for good, continue with this node alone',
    )
    .requiredOption('--data <directory>', "the node's data directory")
    .option('--force-new-cluster', 'make this node the only member; decisions that only the lost members had are lost')
    .option('--yes-lose-data <cluster>', "confirm this with the cluster's name, for scripts")
    .option('--address <host:port>', "this node's address for new members, if the directory does not contain it")
    .option('--reason <text>', 'why; stored in the replicated log', 'concordat recover --force-new-cluster')
    .option('--json', 'print one line of JSON')
    .action(recover)
}

async function recover(flags: RecoverFlags): Promise<void> {
  const { checkRecoverable, inspectData, recoverData } = await import('../../backup/index.ts')
  const report = await inspectData(flags.data)
  if (flags.forceNewCluster !== true) {
    if (flags.json) printJson(plain(report))
    else printReport(report, flags.data)
    if (hasProblem(report)) process.exitCode = ExitCode.failed
    return
  }
  checkRecoverable(report)
  if (!flags.json) {
    printReport(report, flags.data)
    printRisk(report)
  }
  await confirmCluster(report.clusterId, flags.yesLoseData, '--yes-lose-data')
  const forced = await recoverData({ directory: flags.data, address: flags.address, reason: flags.reason })
  if (flags.json) printJson({ before: plain(forced.before), after: plain(forced.after), copy: forced.copy })
  else printDone(forced)
}

function hasProblem({ logDamage, lacks, doubtful, begunFrom }: DirectoryReport): boolean {
  return logDamage !== undefined || lacks !== undefined || doubtful || begunFrom !== undefined
}

function printReport(report: DirectoryReport, directory: string): void {
  const { clusterId, nodeId, term, last, snapshot, members } = report
  const { learners, retired } = members.configuration
  const role = members.isRetired(nodeId) ? ', removed' : learners.includes(nodeId) ? ', a learner' : ''
  const row = (name: string, value: string) => printLine(`  ${name.padEnd(20)}${value}`)
  printLine(bold(`Node ${nodeId} of cluster ${clusterId} (${directory})`))
  row('membership', members.isMember(nodeId) ? `member${role}` : `not a member${role}`)
  row('term', String(term))
  row('last entry', `${last.index} (term ${last.term})`)
  row('known committed', describeCommitted(report))
  row('members', describeMembers(report))
  if (retired.length > 0) row('removed nodes', retired.join(', '))
  row('snapshot', snapshot === undefined ? 'none' : describeSnapshot(snapshot))
  printDamage(report)
}

function describeCommitted({ last, committed }: DirectoryReport): string {
  if (committed > last.index) return `up to entry ${committed}, but this node lost ${last.index + 1} to ${committed}`
  return committed < last.index ? `up to entry ${committed}; later ones may be` : `up to entry ${last.index}`
}

function describeMembers({ members }: DirectoryReport): string {
  if (members.nodeIds.length === 0) return 'not stored here (older release, or a node that was never added)'
  return members.nodeIds.map((nodeId) => `${nodeId}=${members.addressOf(nodeId) ?? '?'}`).join(', ')
}

function describeSnapshot({ header, fileBytes }: NonNullable<DirectoryReport['snapshot']>): string {
  const { position, takenAtMs } = header
  return `up to entry ${position.index}, ${describeBytes(fileBytes)}, taken at ${new Date(takenAtMs).toISOString()}`
}

function printDamage(report: DirectoryReport): void {
  const { logDamage, snapshotDamage, lacks, doubtful, begunFrom } = report
  if (logDamage !== undefined) {
    const { file, offset } = logDamage
    const message = `The log is damaged in ${file}, from byte ${offset} on. Entries before that are readable; everything after it is lost on this node.`
    printLine(red(`\n${message}`))
  }
  for (const { message } of snapshotDamage) printLine(red(`\n${message}`))
  if (lacks !== undefined) {
    printLine(
      red(
        `\nThe log begins after entry ${lacks.index}, and no readable snapshot covers the entries before it: this node can't rebuild its state.`,
      ),
    )
  }
  if (doubtful) printLine(red('\nThis node lost part of its log earlier and has not yet fetched it from the others.'))
  if (begunFrom !== undefined) return printInterrupted(begunFrom)
  if (!hasProblem(report)) return
  printLines([
    '\nWhat you can do:',
    '  - If a majority of the others runs: start this node. It rejoins without a vote, fetches the missing entries,',
    '    and votes again when it has caught up.',
    '  - If the majority is lost for good: run this on every surviving node, and use --force-new-cluster on the one',
    '    whose last entry has the highest term, and then the highest index. Or restore a backup (concordat restore).',
  ])
}

function printInterrupted(copy: string): void {
  const lines = [
    '\nA recovery of this directory was interrupted. The report above describes the copy that it made first:',
    `  ${copy}`,
    'The node does not start until the recovery is finished. Keep the copy, and run --force-new-cluster again.',
  ]
  printLines(lines.map(red))
}

function printRisk({ last, committed, members, nodeId, logDamage, doubtful }: DirectoryReport): void {
  const others = members.nodeIds.filter((each) => each !== nodeId)
  const uncertain = last.index - committed
  const lines = [
    `Continue only if ${others.length > 0 ? `the others (${others.join(', ')})` : 'all others'}, or enough of them that no majority is left, are lost for good.`,
    `  - Entries after ${last.index} that only they had are lost, perhaps with decisions that applications have seen.`,
    ...(uncertain > 0
      ? [
          `  - Entries ${committed + 1} to ${last.index} become committed even if they were not. The others may have decided otherwise.`,
        ]
      : []),
    ...(uncertain < 0
      ? [
          `  - Entries ${last.index + 1} to ${committed} were committed, but this node lost them: their decisions are lost.`,
        ]
      : []),
    ...(logDamage !== undefined || doubtful
      ? ['  - This node lost part of its own log: the decisions in it are lost too.']
      : []),
    '  - Earlier transactions that this log has not decided stay in doubt until you settle them (see concordat guard).',
    '  - Every other node id is retired. Those nodes must never run again: together they could still decide transactions.',
  ]
  for (const line of ['', ...lines.map(red), '']) printStderr(line)
}

function printDone({ after, copy }: Forced): void {
  const { nodeId, last, members } = after
  printLines([
    `\nNode ${nodeId} is now the only member. Its log is committed up to its last entry, ${last.index}.`,
    `Copy of the old data directory: ${copy}`,
    `Retired node ids: ${members.configuration.retired.join(', ') || 'none'}`,
    '\nNext:',
    `  1. Start node ${nodeId} with its present configuration.`,
    '  2. concordat guard            shows what is in doubt, and how to settle it',
    '  3. concordat members add …    adds new nodes, with ids that were never used',
  ])
}

function plain(report: DirectoryReport): object {
  const { clusterId: cluster, nodeId: node, members, snapshot, logDamage, snapshotDamage, ...rest } = report
  const { configuration } = members
  return {
    cluster,
    node,
    ...rest,
    members: members.nodeIds.map((each) => ({ node: each, address: members.addressOf(each) })),
    voters: configuration.voters,
    retired: configuration.retired,
    snapshot: snapshot && {
      ...snapshot.header.position,
      bytes: snapshot.fileBytes,
      takenAtMs: snapshot.header.takenAtMs,
    },
    logDamage: logDamage && { file: logDamage.file, offset: logDamage.offset, message: logDamage.message },
    snapshotDamage: snapshotDamage.map(({ message }) => message),
  }
}
