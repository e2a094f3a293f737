import type { EtcdClient } from './client/client.ts'
import type { KeyValue, Operation } from './client/messages.ts'
import type { Keys } from './keys.ts'
import { readValue } from './values.ts'

/**
 * The value of the key `rollback`: the last rollback of the log that a coordinator noticed. Operators also write it by
 * hand (docs/operating/etcd.md), so its format must stay.
 */
export interface RollbackMark {
  /** What that coordinator found. */
  readonly reason: string
  /** When a leader set the guard for it; 0 until then. */
  readonly guardedAtMs: number
}

/** @throws CodecError */
export function readRollbackMark({ value }: KeyValue): RollbackMark {
  return readValue<RollbackMark>(value, ['guardedAtMs'], ['reason'])
}

export interface Rollback {
  readonly reason: string
  /** The keys `identity` and `rollback` of the log that was rolled back. */
  readonly identity: KeyValue
  readonly mark: KeyValue | undefined
  /** When this coordinator last saw the log before the rollback. */
  readonly seenAtMs: number
}

/**
 * Requests that the next leader set the guard. The same transaction removes the leader's key, so the current leader can
 * presume no more aborts, and only a new leader has to check for the mark.
 *
 * Does nothing if another coordinator has marked this rollback already. It is safe to repeat.
 *
 * @throws GrpcError
 */
export async function markRollback(client: EtcdClient, keys: Keys, rollback: Rollback): Promise<void> {
  const { reason, identity, mark, seenAtMs } = rollback
  if (mark !== undefined) {
    const { guardedAtMs } = readRollbackMark(mark)
    // A guard covers all transactions from before its time, so also those that this coordinator saw.
    if (guardedAtMs === 0 || guardedAtMs > seenAtMs) return
  }
  await client.transact({
    compare: [
      { key: keys.identity, target: 'value', equals: identity.value },
      { key: keys.rollback, target: 'modRevision', equals: mark?.modRevision ?? 0 },
    ],
    success: [putRollbackMark(keys, { reason, guardedAtMs: 0 }), { kind: 'delete', key: keys.leader }],
  })
}

export function putRollbackMark(keys: Keys, mark: RollbackMark): Operation {
  return { kind: 'put', key: keys.rollback, value: JSON.stringify(mark) }
}
