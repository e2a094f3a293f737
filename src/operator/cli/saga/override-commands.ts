import { type Command, InvalidArgumentError } from 'commander'
import { printLine } from '../../../base/terminal.ts'
import type { StepOverride, StoredSaga } from '../../../workflows/saga/index.ts'
import { confirmWords } from '../confirmation.ts'
import { printJson } from '../output.ts'
import { type OperatorFlags, reasonOf, whoIs } from '../override-options.ts'
import { addDatabaseOptions, done, type SagaFlags, within } from './database-options.ts'

export const BY = 'name of the operator; stored with the saga (default: this user at this machine)'

interface OverrideFlags extends SagaFlags, OperatorFlags {
  readonly yes?: boolean
}

/** `concordat saga skip` and `answer`: a person decides about a step of a stuck saga. */
export function addOverrideCommands(saga: Command): void {
  addOverrideOptions(saga.command('skip'))
    .description('leave out the compensation or the confirmation of a step, because you have dealt with it')
    .action((name: string, id: string, step: string, flags: OverrideFlags) =>
      decide(name, id, { action: 'skip', step }, flags),
    )
  addOverrideOptions(saga.command('answer'))
    .description('give a step its result by hand; its compensation or confirmation gets it')
    .requiredOption('--result <json>', 'the result, as JSON', parseJson)
    .action((name: string, id: string, step: string, flags: OverrideFlags & { readonly result: string }) =>
      decide(name, id, { action: 'answer', step, result: flags.result }, flags),
    )
}

function addOverrideOptions(command: Command): Command {
  return addDatabaseOptions(command)
    .argument('<name>')
    .argument('<id>')
    .argument('<step>', 'as "concordat saga show" names it')
    .option('--reason <text>', 'why; stored with the saga')
    .option('--by <name>', BY)
    .option('--yes', 'do not ask for confirmation, for scripts')
}

async function decide(name: string, id: string, override: StepOverride, flags: OverrideFlags): Promise<void> {
  await within(flags, async (sagas) => {
    const effect = await sagas.preview(name, id, override)
    if (!flags.json) printLine(`${name} ${id} is stuck. If you go on, ${effect}. Then the saga goes on.`)
    const words = `${override.action} ${override.step}`
    const reason = await reasonOf(flags, words, 'with the saga')
    await confirmWords(words, flags.yes === true)
    await sagas.override(name, id, override, { by: whoIs(flags), reason })
    if (flags.json) printJson({ done: true, effect })
    else printLine('It goes on.')
  })
}

/** The text as a saga stores it. */
export function parseJson(text: string): string {
  try {
    return JSON.stringify(JSON.parse(text))
  } catch {
    throw new InvalidArgumentError(`It is not JSON. Write a string in double quotes: '"like this"'.`)
  }
}

interface TellFlags extends SagaFlags {
  readonly data?: string
}

/** `concordat saga tell`: a person or a script gives a saga an event. */
export function addTellCommand(saga: Command): void {
  addDatabaseOptions(saga.command('tell'))
    .description('give a saga the event that it waits for, or will wait for')
    .argument('<name>')
    .argument('<id>')
    .argument('<event>', 'as the saga names it; "concordat saga show" lists those that it waits for')
    .option('--data <json>', 'what saga.event() returns, as JSON', parseJson)
    .action((name: string, id: string, event: string, flags: TellFlags) =>
      within(flags, async (sagas) => {
        const before = await sagas.find(name, id)
        const isTold = await sagas.tell(name, id, event, flags.data ?? '')
        const after = isTold ? before : await sagas.find(name, id)
        const otherwise = after === undefined ? `there is no saga ${name} ${id}` : whyNot(after, event)
        done(flags, isTold, before === undefined ? 'is told' : whatFollows(before, event), otherwise)
      }),
    )
}

/** A wrong name would be kept, and the saga would go on waiting. So the answer names what it waits for. */
function whatFollows({ events }: StoredSaga, event: string): string {
  const awaited = events.filter(({ state }) => state === 'awaited').map((row) => row.event)
  if (awaited.includes(event)) return 'goes on'
  const others = awaited.filter((name) => !name.startsWith('#'))
  const words = `does not wait for ${event} yet, and will hear this answer when it does`
  return others.length === 0 ? words : `${words}. It waits for ${others.join(', ')}`
}

function whyNot({ name, id, state, events }: StoredSaga, event: string): string {
  const row = events.find((each) => each.event === event)
  if (row?.state === 'told') return `${event} has another answer already: ${JSON.stringify(row.data)}`
  if (row !== undefined && row.state !== 'awaited') return `the answer to ${event} comes too late`
  return `${name} ${id} waits for nothing, because it is ${state}`
}
