import type { EventEmitter } from 'node:events'
import type { Lendable } from '../sql/index.ts'
import type { CoreConnectionShape } from './shapes.ts'
import { commandsOf } from './statement-text.ts'

/** The running streams of a connection, and their one listener for its loss. */
interface Running {
  readonly commands: Set<EventEmitter>
  readonly lose: (error: Error) => void
}

const runningOf = new WeakMap<CoreConnectionShape, Running>()

/**
 * Tracks a command without a callback until its `end` event, which also follows an error. A failed statement does not
 * abort MySQL's transaction, so the branch must not commit before the result is known. The exception is a SELECT whose
 * reader has gone.
 */
export function followStream(
  command: EventEmitter,
  text: string | undefined,
  { client, queue }: Lendable<CoreConnectionShape>,
): void {
  let finish: (() => void) | undefined = queue.streaming()
  const stopCounting = (): void => {
    finish?.()
    finish = undefined
  }
  const { commands, lose } = runningOf.get(client) ?? watch(client)
  commands.add(command)
  command.prependOnceListener('error', (error) => queue.work.poison(error))
  command.prependOnceListener('end', () => {
    stopCounting()
    commands.delete(command)
    if (commands.size > 0) return
    client.removeListener('error', lose)
    runningOf.delete(client)
  })
  if (commandsOf(undefined, text)[0] !== 'SELECT') return
  command.on('removeListener', (event) => event === 'result' && command.listenerCount(event) === 0 && stopCounting())
}

/** The driver reports a lost connection to callbacks, but not to streams, which would never end. */
function watch(client: CoreConnectionShape): Running {
  const commands = new Set<EventEmitter>()
  const fail = (error: Error): void => {
    for (const command of [...commands]) {
      command.emit('error', error)
      command.emit('end')
    }
  }
  // A closed connection emits its error during the call, before the caller can listen.
  const lose = (error: Error): void => process.nextTick(fail, error)
  client.on('error', lose)
  runningOf.set(client, { commands, lose })
  return { commands, lose }
}
