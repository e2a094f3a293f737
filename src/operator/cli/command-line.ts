import { Command, CommanderError } from 'commander'
import { printable } from '../../base/index.ts'
import { packageVersion } from '../../base/package-files.ts'
import { addCertificatesCommand } from './certificates-command.ts'
import { addConsoleCommand } from './console-command.ts'
import { addDemoCommand } from './demo-command.ts'
import { addDoctorCommand } from './doctor-command.ts'
import { ExitCode, exitCodeOf } from './exit-code.ts'
import { addMembersCommand } from './fleet/members-command.ts'
import { addStatusCommand } from './fleet/status-command.ts'
import { addTransferCommand } from './fleet/transfer-command.ts'
import { addListCommand } from './list-command.ts'
import { addOutcomeCommand } from './outcome-command.ts'
import { printError, printJsonError } from './output.ts'
import { addParticipantCommand } from './participant/participant-command.ts'
import { addBackupCommand } from './recovery/backup-command.ts'
import { addGuardCommand } from './recovery/guard-command.ts'
import { addRecoverCommand } from './recovery/recover-command.ts'
import { addRestoreCommand, addRestoreToEtcdCommand } from './recovery/restore-command.ts'
import { addSagaCommand } from './saga/saga-command.ts'
import { addServeCommand } from './serve/serve-command.ts'
import { addInDoubtCommand } from './settle/in-doubt-command.ts'
import { addSettleCommand } from './settle/settle-command.ts'

const version = packageVersion()

/** Runs the command in `process.argv` and sets the exit code. */
export async function runCommandLine(): Promise<void> {
  const program = new Command('concordat')
    .description('One transaction over many databases and services: all of it commits, or none of it.')
    .version(version)
    .exitOverride()
    // Commander's errors quote the arguments, which may contain control characters.
    .configureOutput({ outputError: (text, write) => write(text.split('\n').map(printable).join('\n')) })

  addServeCommand(program)
  addParticipantCommand(program)
  addStatusCommand(program)
  addOutcomeCommand(program)
  addListCommand(program)
  addInDoubtCommand(program)
  addSettleCommand(program)
  addMembersCommand(program)
  addTransferCommand(program)
  addSagaCommand(program)
  addBackupCommand(program)
  addRestoreCommand(program)
  addRestoreToEtcdCommand(program)
  addRecoverCommand(program)
  addGuardCommand(program)
  addDoctorCommand(program)
  addCertificatesCommand(program)
  addConsoleCommand(program)
  addDemoCommand(program)
  addHelpHint(program, 'concordat')

  try {
    await program.parseAsync()
  } catch (error) {
    process.exitCode = exitCodeOf(error)
    // Commander has already printed its own errors.
    if (!(error instanceof CommanderError)) printError(error)
    // Read from argv, because parsing the flags may be what failed.
    if (process.exitCode !== ExitCode.ok && process.argv.includes('--json')) printJsonError(error)
  }
}

/** After a usage error, points to the help of the subcommand that was run. */
function addHelpHint(command: Command, path: string): void {
  command.showHelpAfterError(`(see ${path} --help)`)
  for (const each of command.commands) addHelpHint(each, `${path} ${each.name()}`)
}
