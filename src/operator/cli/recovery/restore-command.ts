import type { Command } from 'commander'
import { printLines } from '../../../base/terminal.ts'
import { wholeNumber } from '../flag-values.ts'
import { printJson } from '../output.ts'

interface RestoreFlags {
  readonly from: string
  readonly data: string
  readonly node: number
  readonly address: string
  readonly oldFleetDestroyed?: boolean
  readonly reason: string
  readonly json?: boolean
}

/** `concordat restore`: makes the first node of a new fleet from a backup. */
export function addRestoreCommand(program: Command): void {
  program
    .command('restore')
    .description('make the data directory of a new fleet’s first node from a backup; the other nodes join it')
    .requiredOption('--from <file>', 'the backup')
    .requiredOption('--data <directory>', 'a new or empty directory')
    .requiredOption('--node <n>', "the node's id; must never have been used", wholeNumber)
    .requiredOption('--address <host:port>', 'address at which the other nodes will reach it')
    .option('--old-fleet-destroyed', 'no node of the old fleet will ever run again, so its node ids can be reused')
    .option('--reason <text>', 'why; stored in the replicated log', 'concordat restore')
    .option('--json', 'print one line of JSON')
    .action(restore)
}

/** `concordat restore-to-etcd`: makes a new log in etcd from a backup, also to move a fleet there. */
export function addRestoreToEtcdCommand(program: Command): void {
  program
    .command('restore-to-etcd')
    .description('make a new log in etcd from a backup, for coordinators with log.kind: etcd')
    .requiredOption('--from <file>', 'the backup')
    .requiredOption('--config <file>', 'configuration of a coordinator; its log.prefix must be new')
    .option('--reason <text>', 'why; stored in the log', 'concordat restore-to-etcd')
    .option('--json', 'print one line of JSON')
    .action(restoreToEtcd)
}

async function restoreToEtcd(flags: Pick<RestoreFlags, 'from' | 'reason' | 'json'> & { readonly config: string }) {
  const { loadConfig } = await import('../../../coordinator/config/index.ts')
  const { restoreDataIntoEtcd } = await import('../../backup/index.ts')
  const config = loadConfig(flags.config)
  const backup = await restoreDataIntoEtcd({ file: flags.from, config, reason: flags.reason })
  if (flags.json) return printJson(backup)
  printLines([
    `Restored the log of cluster ${backup.cluster} into etcd. The backup was taken at ${new Date(backup.takenAtMs).toISOString()} (entry ${backup.index}).`,
    '\nDecisions made after the backup are missing. Transactions from before this restore that the backup does not',
    'contain stay in doubt, and their branches keep their locks, until you settle them and lift the guard.',
    '\nNext:',
    '  1. Start the coordinators with this log in their configuration.',
    '  2. concordat guard            shows what is in doubt, and how to settle it',
  ])
}

async function restore(flags: RestoreFlags): Promise<void> {
  const { from: file, data: directory, node, address, reason } = flags
  const isOldFleetDestroyed = flags.oldFleetDestroyed === true
  const { restoreData } = await import('../../backup/index.ts')
  const { backup, retired } = await restoreData({ file, directory, node, address, isOldFleetDestroyed, reason })
  const { clusterId: cluster, position, takenAtMs } = backup
  if (flags.json) {
    printJson({ cluster, node, directory, ...position, takenAtMs, retired })
    return
  }
  printLines([
    `Restored ${directory} as node ${node} of cluster ${cluster}. The backup was taken at ${new Date(takenAtMs).toISOString()} (entry ${position.index}).`,
    `Retired node ids: ${retired.join(', ') || 'none'}`,
    '\nDecisions made after the backup are missing. Transactions from before this restore that the backup does not',
    'contain stay in doubt, and their branches keep their locks, until you settle them and lift the guard.',
    '\nNext:',
    `  1. Start node ${node}, with itself as the only member in its configuration.`,
    '  2. concordat guard            shows what is in doubt, and how to settle it',
    '  3. concordat members add …    adds the other nodes, with ids that were never used',
  ])
}
