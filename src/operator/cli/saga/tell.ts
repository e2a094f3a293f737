import type { Command } from 'commander'
import type { StoredSaga } from '../../../workflows/saga/index.ts'
import { addDatabaseOptions, done, type SagaFlags, within } from './database-options.ts'
import { parseJson } from './override-commands.ts'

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
