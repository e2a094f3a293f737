import { type Command, InvalidArgumentError } from 'commander'
import { printLine } from '../../../base/terminal.ts'
import type { StepOverride, StoredSaga } from '../../../workflows/saga/index.ts'
import { confirmPhrase } from '../confirmation.ts'
import { printJson } from '../output.ts'
import { type OperatorFlags, operatorName, overrideReason } from '../override-options.ts'
import { addDatabaseOptions, reportChange, type SagaFlags, withStoredSagas } from './database-options.ts'

export const BY_HELP = 'name of the operator; stored with the saga (default: this user at this machine)'

interface OverrideFlags extends SagaFlags, OperatorFlags {
  readonly yes?: boolean
}

/** `concordat saga skip` and `answer`: an operator overrides a step of a stuck saga. */
export function addOverrideCommands(saga: Command): void {
  addOverrideOptions(saga.command('skip'))
    .description('leave out the compensation or the confirmation of a step, because you have dealt with it')
    .action((name: string, id: string, step: string, flags: OverrideFlags) =>
      applyOverride(name, id, { action: 'skip', step }, flags),
    )
  addOverrideOptions(saga.command('answer'))
    .description('give a step its result by hand; its compensation or confirmation gets it')
    .requiredOption('--result <json>', 'the result, as JSON', parseJsonArgument)
    .action((name: string, id: string, step: string, flags: OverrideFlags & { readonly result: string }) =>
      applyOverride(name, id, { action: 'answer', step, result: flags.result }, flags),
    )
}

function addOverrideOptions(command: Command): Command {
  return addDatabaseOptions(command)
    .argument('<name>')
    .argument('<id>')
    .argument('<step>', 'as "concordat saga show" names it')
    .option('--reason <text>', 'why; stored with the saga')
    .option('--by <name>', BY_HELP)
    .option('--yes', 'do not ask for confirmation, for scripts')
}

async function applyOverride(name: string, id: string, override: StepOverride, flags: OverrideFlags): Promise<void> {
  await withStoredSagas(flags, async (sagas) => {
    const effect = await sagas.preview(name, id, override)
    if (!flags.json) printLine(`${name} ${id} is stuck. If you confirm, ${effect}. Then the saga continues.`)
    const phrase = `${override.action} ${override.step}`
    const reason = await overrideReason(flags, phrase, 'with the saga')
    await confirmPhrase(phrase, flags.yes === true)
    await sagas.override(name, id, override, { by: operatorName(flags), reason })
    if (flags.json) printJson({ done: true, effect })
    else printLine('It continues.')
  })
}

/** Normalizes JSON to the form in which a saga stores it. */
export function parseJsonArgument(text: string): string {
  try {
    return JSON.stringify(JSON.parse(text))
  } catch {
    throw new InvalidArgumentError(`It is not JSON. Write a string in double quotes: '"like this"'.`)
  }
}

interface TellFlags extends SagaFlags {
  readonly data?: string
}

/** `concordat saga tell`: delivers an event to a saga. */
export function addTellCommand(saga: Command): void {
  addDatabaseOptions(saga.command('tell'))
    .description('give a saga the event that it waits for, or will wait for')
    .argument('<name>')
    .argument('<id>')
    .argument('<event>', 'as the saga names it; "concordat saga show" lists those that it waits for')
    .option('--data <json>', 'what saga.event() returns, as JSON', parseJsonArgument)
    .action((name: string, id: string, event: string, flags: TellFlags) =>
      withStoredSagas(flags, async (sagas) => {
        const before = await sagas.find(name, id)
        const isDelivered = await sagas.tell(name, id, event, flags.data ?? '')
        const after = isDelivered ? before : await sagas.find(name, id)
        const otherwise = after === undefined ? `there is no saga ${name} ${id}` : describeRejection(after, event)
        reportChange(
          flags,
          isDelivered,
          before === undefined ? 'has received the event' : describeDelivery(before, event),
          otherwise,
        )
      }),
    )
}

/**
 * An event with a misspelled name is stored and the saga keeps waiting, so the output lists the events that it awaits.
 */
function describeDelivery({ events }: StoredSaga, event: string): string {
  const awaited = events.filter(({ state }) => state === 'awaited').map((row) => row.event)
  if (awaited.includes(event)) return 'continues'
  const others = awaited.filter((name) => !name.startsWith('#'))
  const phrase = `does not wait for ${event} yet, and will receive this event when it does`
  return others.length === 0 ? phrase : `${phrase}. It waits for ${others.join(', ')}`
}

function describeRejection({ name, id, state, events }: StoredSaga, event: string): string {
  const row = events.find((each) => each.event === event)
  if (row?.state === 'told') return `${event} already has another answer: ${JSON.stringify(row.data)}`
  if (row !== undefined && row.state !== 'awaited') return `the answer to ${event} comes too late`
  return `${name} ${id} waits for nothing, because it is ${state}`
}
