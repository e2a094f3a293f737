import type { Applier } from '../decision-log/index.ts'
import type { EtcdClient } from './client/client.ts'
import type { FencedLeadership } from './fenced-leadership.ts'
import type { Keys } from './keys.ts'
import type { EtcdLogReader, LogView } from './log-reader.ts'
import { EtcdLogWriter } from './log-writer.ts'
import type { EtcdLogOptions } from './options.ts'
import { putRollbackMark, type RollbackMark } from './rollback-mark.ts'
import { EtcdSnapshotTaker } from './snapshot-taker.ts'

/** The components that exist only while this coordinator leads. */
export interface LeaderState {
  readonly leadership: FencedLeadership
  readonly writer: EtcdLogWriter
  readonly taker: EtcdSnapshotTaker
}

interface LeaderStateParts extends EtcdLogOptions {
  readonly leadership: FencedLeadership
  readonly client: EtcdClient
  readonly keys: Keys
  readonly applier: Applier
  readonly reader: EtcdLogReader
  readonly onSpace: (isFull: boolean) => void
}

/** @param view the log after the election; since then only this coordinator can append */
export function createLeaderState(parts: LeaderStateParts, view: LogView): LeaderState {
  const { leadership, reader } = parts
  const writer = new EtcdLogWriter({
    ...parts,
    ...view,
    onCommitted: (entries, batch) => reader.deliver(entries, batch, leadership.id),
  })
  const taker = new EtcdSnapshotTaker({ ...parts, live: reader.live, newest: view.newest })
  return { leadership, writer, taker }
}

/** Appends the guard that a rollback mark requests. The same transaction updates the mark, so this happens once. */
export async function guardRollback(
  { writer, leadership }: LeaderState,
  keys: Keys,
  { reason }: RollbackMark,
  { clock, logger, guardPayload }: EtcdLogOptions,
): Promise<void> {
  const done = putRollbackMark(keys, { reason, guardedAtMs: clock.wallMs() })
  await writer.appendFirst(guardPayload(`the log in etcd was rolled back: ${reason}`), done)
  if (leadership.isOver) return
  logger.error(
    { term: leadership.term },
    `the log in etcd was rolled back (${reason}), so decisions may be missing. The guard is now set: earlier transactions that the log does not know are left to an operator. Run concordat in-doubt, and see docs/operating/incidents.md#the-guard`,
  )
}
