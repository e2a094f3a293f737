import type { Command } from 'commander'
import { printLine, stderrColors } from '../../../base/terminal.ts'
import type { BackupSummary } from '../../backup/index.ts'
import { addCoordinatorOptions, askOptions, type CoordinatorFlags } from '../connection-options.ts'
import { describeBytes, report } from '../output.ts'

/** `concordat backup`: takes and verifies backups. */
export function addBackupCommand(program: Command): void {
  const backup = program.command('backup').description('back up the state of a running fleet into one file')
  addCoordinatorOptions(backup.command('take', { isDefault: true }))
    .description('take a backup from the first coordinator that answers; the fleet keeps working')
    .argument('<file>', 'the file to write; must not exist yet')
    .action(take)
  backup
    .command('verify')
    .description('check a backup: read all of it and rebuild the state')
    .argument('<file>')
    .option('--json', 'print one line of JSON')
    .action(async (file: string, flags: { readonly json?: boolean }) => {
      const { verifyBackup } = await import('../../backup/index.ts')
      report(flags, await verifyBackup(file), print)
    })
}

async function take(file: string, flags: CoordinatorFlags): Promise<void> {
  const { takeBackup } = await import('../../backup/index.ts')
  const taken = await takeBackup(flags.coordinators, file, askOptions(flags), printProgress)
  if (process.stderr.isTTY) process.stderr.write('\r\u001b[K')
  report(flags, taken, print)
}

/** Overwrites one line on stderr; prints nothing into a pipe. */
function printProgress(bytes: number): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\u001b[K${stderrColors.dim(describeBytes(bytes))}`)
}

function print({ file, cluster, takenAtMs, index, term, bytes, members, open, finished, digest }: BackupSummary): void {
  const row = (name: string, value: string) => printLine(`  ${name.padEnd(14)}${value}`)
  printLine(`${file} is complete and undamaged.`)
  row('cluster', cluster)
  row('taken at', new Date(takenAtMs).toISOString())
  row('covers', `log up to entry ${index} (term ${term})`)
  row('members', members.join(', '))
  row('transactions', `${open} open, ${finished} finished`)
  row('size', describeBytes(bytes))
  row('digest', digest)
}
