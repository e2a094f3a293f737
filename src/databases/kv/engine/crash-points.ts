import type { CallPoints, SeamPoints } from '../../../base/index.ts'
import type { DurableLog } from './durable-log.ts'
import type { KvRecord } from './records.ts'
import type { KvStore } from './store.ts'

/** The crash points of the log's records and checkpoints. */
export const LOG_POINTS: SeamPoints<DurableLog> = {
  append: recordPoints,
  checkpoint: () => ({ before: 'kv.checkpoint.before', after: 'kv.checkpoint.cut' }),
}

/** Only a checkpoint writes to the store. */
export const STORE_POINTS: SeamPoints<KvStore> = {
  write: () => ({ before: 'kv.checkpoint.noted', after: 'kv.checkpoint.stored' }),
}

function recordPoints(record: KvRecord, next?: KvRecord): CallPoints | undefined {
  switch (record.kind) {
    case 'prepared':
      return { txid: record.row.txid, ...around(next?.kind === 'committed' ? 'one-phase' : 'prepared') }
    case 'committed':
      return { txid: record.txid, ...around('commit') }
    case 'aborted':
      return { txid: record.txid, ...around('abort') }
    case 'forgotten':
      return around('forgotten')
    case 'refused':
      // A rollback and an abort before the vote write the same record, so KvEngine names their points.
      return record.reason === 'abortedBefore' ? undefined : { txid: record.txid, before: 'kv.refused.before-write' }
    default:
      return undefined
  }
}

function around(step: 'prepared' | 'one-phase' | 'commit' | 'abort' | 'forgotten'): CallPoints {
  return { before: `kv.${step}.before-write`, after: `kv.${step}.durable` }
}
