import { type Clock, type NodeId, sleep } from '../../base/index.ts'
import { TransferFailedError } from '../decision-log/index.ts'
import type { EtcdClient } from './client/client.ts'
import type { Keys } from './keys.ts'
import type { Candidate } from './values.ts'

const POLL_MS = 10
/** Ten seconds. Counted in polls, so that a stall of this process does not exhaust the timeout. */
const POLLS_MAX = 1_000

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

interface HandoverParts {
  readonly clock: Clock
  readonly nodeId: NodeId
  /** The term that this coordinator has just given up. */
  readonly term: number
  /** The current leader and its term. This coordinator counts only once it leads again. */
  readonly current: () => { readonly leader: NodeId | undefined; readonly term: number }
  readonly isClosed: () => boolean
}

/**
 * Waits for the next leader after this coordinator gave up its leadership.
 *
 * @throws TransferFailedError when this coordinator leads again, or no leader is known in time
 */
export async function awaitSuccessor({ clock, nodeId, term, current, isClosed }: HandoverParts): Promise<NodeId> {
  for (let poll = 0; poll < POLLS_MAX && !isClosed(); poll++) {
    const next = current()
    if (next.leader !== undefined && next.term !== term) {
      if (next.leader === nodeId) throw new TransferFailedError('notTaken')
      return next.leader
    }
    await sleep(clock, POLL_MS)
  }
  throw new TransferFailedError('noLeader')
}
