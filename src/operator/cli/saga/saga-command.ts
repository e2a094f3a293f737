import { type Command, Option } from 'commander'
import { printLine } from '../../../base/terminal.ts'
import type { SagaState, SagaView, StoredSaga, StoredSagas } from '../../../workflows/saga/index.ts'
import { wholeNumber } from '../flag-values.ts'
import { describeMs, printJson, printTable, report } from '../output.ts'
import { type OperatorFlags, operatorName } from '../override-options.ts'
import { addSagaCheckCommand } from './check-command.ts'
import { addDatabaseOptions, reportChange, type SagaFlags, withStoredSagas } from './database-options.ts'
import { addOverrideCommands, addTellCommand, BY_HELP } from './override-commands.ts'

const STATES = ['running', 'waiting', 'turning', 'stuck', 'done', 'compensated'] as const
/** Longer problems and results are truncated. `show` has the whole problem. */
const PROBLEM_MAX = 120

/** `concordat saga`: shows and changes sagas directly in the database that stores them. */
export function addSagaCommand(program: Command): void {
  const saga = program.command('saga').description('show sagas, cancel them, and resume stuck ones')
  addDatabaseOptions(saga.command('list'))
    .description('list the newest sagas')
    .addOption(new Option('--state <state>', 'only those in this state').choices(STATES))
    .option('--limit <n>', 'list at most this many', wholeNumber, 50)
    .action((flags: SagaFlags & { readonly state?: SagaState; readonly limit: number }) =>
      withStoredSagas(flags, async (sagas) => {
        report(flags, await sagas.list(flags.state, flags.limit), printList)
      }),
    )
  addDatabaseOptions(saga.command('show'))
    .description('show a saga with its steps')
    .argument('<name>', 'the name that define() was given')
    .argument('<id>', 'the id that run() or begin() was given')
    .action((name: string, id: string, flags: SagaFlags) =>
      withStoredSagas(flags, (sagas) => show(sagas, name, id, flags)),
    )
  addDatabaseOptions(saga.command('retry'))
    .description('resume a stuck saga after its cause is fixed')
    .argument('<name>')
    .argument('<id>')
    .option('--reason <text>', 'why; stored with the saga')
    .option('--by <name>', BY_HELP)
    .action((name: string, id: string, flags: SagaFlags & OperatorFlags) =>
      withStoredSagas(flags, async (sagas) => {
        const wasStuck = await sagas.retry(name, id, {
          by: operatorName(flags),
          reason: flags.reason ?? 'no reason given',
        })
        reportChange(flags, wasStuck, 'continues', `${name} ${id} is not stuck`)
      }),
    )
  addDatabaseOptions(saga.command('cancel'))
    .description('cancel a running saga: its completed steps are compensated')
    .argument('<name>')
    .argument('<id>')
    .requiredOption('--reason <text>', 'the saga receives it as a refusal')
    .option('--by <name>', BY_HELP)
    .action((name: string, id: string, flags: SagaFlags & { readonly reason: string }) =>
      withStoredSagas(flags, async (sagas) => {
        const isCancelled = await sagas.cancel(name, id, { by: operatorName(flags), reason: flags.reason })
        reportChange(flags, isCancelled, 'is compensating', `${name} ${id} is not running, or is already compensating`)
      }),
    )
  addTellCommand(saga)
  addOverrideCommands(saga)
  addSagaCheckCommand(saga)
}

function printList(found: readonly SagaView[]): void {
  if (found.length === 0) return printLine('No such sagas.')
  printTable(
    ['NAME', 'ID', 'STATE', 'BEGUN', 'PROBLEM'],
    found.map(({ name, id, state, begunAt, problem = '' }) => [name, id, state, ago(begunAt), truncate(problem)]),
  )
}

async function show(sagas: StoredSagas, name: string, id: string, flags: SagaFlags): Promise<void> {
  const found = await sagas.find(name, id)
  if (found === undefined) return reportChange(flags, false, '', `there is no saga ${name} ${id}`)
  if (flags.json) return printJson(found)
  printLine(`${name} ${id} is ${found.state}, begun ${ago(found.begunAt)} (${found.begunAt.toISOString()})`)
  if (found.problem !== undefined) printLine(`problem: ${found.problem}`)
  if (found.version > 0) printLine(`version: ${found.version}`)
  if (found.stranded !== undefined) {
    const { cause, advice } = (await import('../../../workflows/saga/index.ts')).explainStranded(found.stranded)
    printLine(`blocked: it was due ${ago(new Date(found.stranded.sinceMs))}, and waits for ${cause}. ${advice}`)
  }
  printLine(`input:   ${toJson(found.input)}`)
  if (found.result !== undefined) printLine(`result:  ${toJson(found.result)}`)
  printSteps(found)
  for (const { at, by, action, step, reason } of found.overrides) {
    printLine(`\n${by} decided ${ago(at)} to ${action} ${step || 'the saga'}: ${reason}`)
  }
}

function printSteps({ steps, events }: StoredSaga): void {
  const sections = [
    { heads: ['STEP', 'STATE', 'RESULT'], rows: steps.map(({ step, state, result }) => [step, state, toJson(result)]) },
    {
      heads: ['EVENT', 'STATE', 'DATA'],
      rows: events.map(({ event, state, data, due }) => [
        event,
        due === undefined ? state : `${state} until ${due.toISOString()}`,
        toJson(data),
      ]),
    },
  ]
  for (const { heads, rows } of sections) {
    if (rows.length === 0) continue
    printLine()
    printTable(
      heads,
      rows.map((row) => row.map(truncate)),
    )
  }
}

/** A value as JSON; empty for undefined. */
function toJson(value: unknown): string {
  return JSON.stringify(value) ?? ''
}

function ago(time: Date): string {
  return `${describeMs(Math.max(0, Date.now() - time.getTime()))} ago`
}

function truncate(text: string): string {
  const line = text.replaceAll(/\s+/g, ' ')
  return line.length > PROBLEM_MAX ? `${line.slice(0, PROBLEM_MAX - 1)}…` : line
}
