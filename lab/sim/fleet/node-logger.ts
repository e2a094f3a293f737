import type { Logger } from '../../../src/base/index.ts'
import type { Process } from '../kernel/process.ts'
import type { SimWorld } from '../kernel/world.ts'

/** Log lines that show rare branches, by their beginnings, with the mark for each. */
const MARKS: Readonly<Record<string, string>> = {
  'took a snapshot': 'snapshot taken',
  'a snapshot was sent': 'snapshot sent',
  'the ledger was restored from a snapshot': 'ledger restored from a snapshot',
  'this node lost a part of its durable state': 'came back in doubt',
}

/** Adds the log lines of coordinators to the trace. Lines of a dead process are dropped. */
export function nodeLogger(world: SimWorld, process: Process): Logger {
  const say = (_details: object, message: string): void => {
    if (!process.alive) return
    world.note(process.name, message)
    for (const [beginning, mark] of Object.entries(MARKS)) if (message.startsWith(beginning)) world.mark(mark)
  }
  return { debug: () => {}, info: say, warn: say, error: say }
}
