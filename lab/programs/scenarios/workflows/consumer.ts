import { setTimeout as sleep } from 'node:timers/promises'
import type { Outbox } from '../../../../src/exports/messages.ts'
import { planWrites } from '../../callbacks/workflows.ts'
import type { Interpreter } from '../../interpreter.ts'
import { SIDE } from '../operations.ts'

export type Receive = (topic: string) => Promise<unknown>

/** Must receive a message with this topic, for which it writes a row. Ignores repeated deliveries and the messages of earlier rounds. */
export function consumerOf(interpreter: Interpreter, topic: string): Receive {
  const write = planWrites(interpreter, [SIDE], { state: 'done' }, {})
  let written: Promise<unknown> | undefined
  return async (received) => {
    if (received === topic) written ??= write()
    await written
  }
}

export async function publishAll(outbox: Outbox): Promise<void> {
  await outbox.start()
  while ((await outbox.counts()).pending > 0) await sleep(5)
}
