import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Command } from 'commander'
import { toError } from '../../../base/index.ts'
import { printLine, printLines } from '../../../base/terminal.ts'
import type { SagaCheck } from '../../../workflows/saga/index.ts'
import { ExitCode } from '../exit-code.ts'
import { printTable, report } from '../output.ts'

/** `concordat saga check`: checks that the open sagas can continue with new code. */
export function addSagaCheckCommand(saga: Command): void {
  saga
    .command('check')
    .description(
      'run new code over all open sagas without any effect, and name those that would stop; exits with code 1 if there are any',
    )
    .argument('<module>', 'the file that calls sagas() and define()')
    .option('--json', 'print one line of JSON')
    .action(async (path: string, flags: { readonly json?: boolean }) => {
      try {
        const check = await checkModule(path)
        report(flags, check, printCheck)
        if (check.stopping.length > 0) process.exitCode = ExitCode.failed
      } finally {
        exitAfterFlush()
      }
    })
}

/** @throws SagaCheckError */
async function checkModule(path: string): Promise<SagaCheck> {
  const { enterCheckMode, SagaCheckError } = await import('../../../workflows/saga/index.ts')
  const checking = enterCheckMode()
  await import(pathToFileURL(resolve(path)).href).catch((cause: unknown) => {
    if (checking.misuse !== undefined) return
    throw new SagaCheckError(`${path} can't be loaded: ${toError(cause).message}`, { cause })
  })
  // Create a new error: the module may use another build of the package, whose error class is a different one.
  if (checking.misuse !== undefined) throw new SagaCheckError(checking.misuse.message)
  const { made } = checking
  if (made.length === 0) {
    throw new SagaCheckError(`${path} defines no sagas; name the module that calls sagas() and define()`)
  }
  const checks = await Promise.all(made.map((sagas) => sagas.check())).catch((cause: unknown) => {
    throw new SagaCheckError(`the sagas of ${path} can't be read: ${toError(cause).message}`, { cause })
  })
  return {
    checked: checks.reduce((sum, { checked }) => sum + checked, 0),
    stopping: checks.flatMap(({ stopping }) => stopping),
    unknown: checks.flatMap(({ unknown }) => unknown),
  }
}

function printCheck({ checked, stopping, unknown }: SagaCheck): void {
  if (unknown.length > 0) {
    printLine(`Not checked, because this module does not define them: ${unknown.join(', ')}.`)
  }
  if (stopping.length === 0) return printLine(`All ${checked} open sagas can continue with this code.`)
  printLines([`${stopping.length} of ${checked} open sagas would stop with this code:`, ''])
  printTable(
    ['NAME', 'ID', 'PROBLEM'],
    stopping.map(({ name, id, problem }) => [name, id, problem]),
  )
}

/** Exits once the output is flushed: the module may have opened pools and servers, which would keep it alive. */
function exitAfterFlush(): void {
  setImmediate(() => process.stdout.write('', () => process.stderr.write('', () => process.exit())))
}
