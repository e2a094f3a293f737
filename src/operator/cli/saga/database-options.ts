import { type Command, Option } from 'commander'
import { printLine } from '../../../base/terminal.ts'
import type { StoredSagas } from '../../../workflows/saga/index.ts'
import { ExitCode } from '../exit-code.ts'
import { printJson } from '../output.ts'

/** The flags that all saga commands share. */
export interface SagaFlags {
  readonly database: string
  readonly table?: string
  readonly json?: boolean
}

/** Adds the flags that name the database. */
export function addDatabaseOptions(command: Command): Command {
  return command
    .option('--json', 'print one line of JSON')
    .addOption(
      new Option('-d, --database <url>', "the journal's database: postgres://… or mysql://…")
        .env('CONCORDAT_SAGA_DATABASE')
        .makeOptionMandatory(),
    )
    .option('--table <name>', "name of the journal's first table, if not the default")
}

/** Connects to the database for one command. */
export async function withStoredSagas(flags: SagaFlags, work: (sagas: StoredSagas) => Promise<void>): Promise<void> {
  const [{ StoredSagas }, { readDatabaseUrl }] = await Promise.all([
    import('../../../workflows/saga/index.ts'),
    import('../../../coordinator/config/index.ts'),
  ])
  const sagas = await StoredSagas.at(readDatabaseUrl(flags.database) ?? flags.database, flags.table)
  try {
    await work(sagas)
  } finally {
    await sagas.close()
  }
}

/** Reports whether the saga was changed, and if not, why. */
export function reportChange(
  { json }: Pick<SagaFlags, 'json'>,
  isDone: boolean,
  what: string,
  otherwise: string,
): void {
  if (!isDone) process.exitCode = ExitCode.failed
  if (json) printJson({ done: isDone, ...(isDone ? {} : { why: otherwise }) })
  else printLine(isDone ? `It ${what}.` : `Nothing was changed: ${otherwise}.`)
}
