import type { Applier } from '../decision-log/index.ts'
import type { EtcdClient } from './client/client.ts'
import type { Keys } from './keys.ts'
import type { Leadership } from './leadership.ts'
import type { LogReader, LogView } from './log-reader.ts'
import { LogWriter } from './log-writer.ts'
import type { EtcdLogOptions } from './options.ts'
import { putRollbackMark, type RollbackMark } from './rollback-mark.ts'
import { SnapshotTaker } from './snapshot-taker.ts'

/** What this coordinator has while it leads. */
export interface Office {
  readonly leadership: Leadership
  readonly writer: LogWriter
  readonly taker: SnapshotTaker
}

interface OfficeParts extends EtcdLogOptions {
  readonly leadership: Leadership
  readonly client: EtcdClient
  readonly keys: Keys
  readonly applier: Applier
  readonly reader: LogReader
  readonly onSpace: (isFull: boolean) => void
}

/** @param view the log after the election; since then only this coordinator can append */
export function openOffice(parts: OfficeParts, view: LogView): Office {
  const { leadership, reader } = parts
  const writer = new LogWriter({
    ...parts,
    ...view,
    onCommitted: (entries, batch) => reader.pass(entries, batch, leadership.id),
  })
  const taker = new SnapshotTaker({ ...parts, live: reader.live, newest: view.newest })
  return { leadership, writer, taker }
}

/** Appends the guard that a rollback mark asks for. The same transaction updates the mark, so this happens once. */
export async function guardRollback(
  { writer, leadership }: Office,
  keys: Keys,
  { reason }: RollbackMark,
  { clock, logger, guardPayload }: EtcdLogOptions,
): Promise<void> {
  const done = putRollbackMark(keys, { reason, guardedAtMs: clock.wallMs() })
  await writer.appendFirst(guardPayload(`the log in etcd was rolled back: ${reason}`), done)
  if (leadership.isOver) return
  logger.error(
    { term: leadership.term },
    `the log in etcd was rolled back (${reason}), so decisions may be missing. The guard is now set: earlier transactions that the log does not know are left to an operator. Run concordat in-doubt, and see docs/incidents.md#the-guard`,
  )
}
