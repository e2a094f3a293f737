import { type FailpointName, hit } from '../../base/index.ts'
import type { LedgerCommand } from '../ledger/index.ts'

/** The steps of a record from the leader into the ledger. */
export type RecordMoment = 'before-propose' | 'proposed' | 'before-apply' | 'applied'

const NAMES = {
  prepared: 'prepared',
  commit: 'commit',
  aborted: 'aborted',
  completed: 'completed',
  watermark: 'watermark',
  heuristic: 'heuristic',
  settle: 'operator',
  settled: 'operator',
  acknowledged: 'operator',
  // Without crash points, because it happens once in the life of a fleet that lost a part of its log.
  guard: undefined,
  // Without crash points, because no branch is prepared before these are applied.
  identity: undefined,
  claim: undefined,
} as const satisfies Record<LedgerCommand['kind'], string | undefined>

/** Reaches the crash points of a log record. This is expensive, so call it only while failpoints are armed. */
export function hitRecord(command: LedgerCommand, moment: RecordMoment): void {
  const name = NAMES[command.kind]
  if (name !== undefined) hit(`coordinator.${name}.${moment}` satisfies FailpointName, txidOf(command))
}

function txidOf(command: LedgerCommand): string | undefined {
  return 'txid' in command ? command.txid : undefined
}
