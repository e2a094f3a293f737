import type { EtcdClient } from './client/client.ts'
import type { Keys } from './keys.ts'
import type { Candidate } from './values.ts'

/**
 * Creates the leader's key, if there is none, and attaches it to a lease. From then on only this coordinator appends.
 *
 * @returns the term; undefined when another coordinator was first
 * @throws GrpcError; this coordinator may still have won
 */
export async function runForLeader(
  client: EtcdClient,
  keys: Keys,
  candidate: Candidate,
  lease: number,
): Promise<number | undefined> {
  const { succeeded, revision } = await client.transact({
    compare: [{ key: keys.leader, target: 'createRevision', equals: 0 }],
    success: [{ kind: 'put', key: keys.leader, value: JSON.stringify(candidate), lease }],
  })
  return succeeded ? revision : undefined
}

/** Removes the leader's key if it is still the one that was created at this revision. @throws GrpcError */
export async function removeLeader(client: EtcdClient, { leader }: Keys, createRevision: number): Promise<void> {
  await client.transact({
    compare: [{ key: leader, target: 'createRevision', equals: createRevision }],
    success: [{ kind: 'delete', key: leader }],
  })
}
