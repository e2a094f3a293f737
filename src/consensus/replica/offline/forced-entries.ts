import type { NodeId } from '../../../base/index.ts'
import { type Entry, EntryKind, type LogIndex, type SnapshotPosition, type Term } from '../../../protocol/index.ts'
import type { Endpoint } from '../../../protocol/wire/index.ts'
import type { MemberList } from '../../decision-log/index.ts'
import { encodeMemberContext } from '../../decision-log/index.ts'
import {
  type ConfigurationData,
  encodeConfiguration,
  type HardState,
  membersOf,
  simpleConfiguration,
} from '../../raft/index.ts'

/** A configuration with only this node, in which all other ids are retired. */
export function aloneConfiguration(
  nodeId: NodeId,
  endpoint: Endpoint,
  retired: readonly NodeId[],
  reason: string,
): ConfigurationData {
  const others = [...new Set(retired)].filter((each) => each !== nodeId).sort((a, b) => a - b)
  const details = new Map([[nodeId, { ...endpoint, storeId: undefined }]])
  return {
    configuration: { ...simpleConfiguration([nodeId]), retired: others },
    context: encodeMemberContext({ details, forcedBecause: reason }),
  }
}

/** The ids of all current and removed members. None may be reused once the group is abandoned. */
export function usedNodeIds({ configuration }: MemberList): readonly NodeId[] {
  return [...membersOf(configuration), ...configuration.retired]
}

/** The write after the last entry, as by a leader, but without an election. */
export interface ForcedWrite {
  readonly hardState: HardState
  readonly entries: readonly Entry[]
}

/**
 * Makes entries of a new term after `last`, and declares everything up to them committed. So the node applies them when
 * it starts, before it may campaign. The node voted for itself in that term, so no other node can lead in it.
 */
export function forcedWrite(
  nodeId: NodeId,
  last: SnapshotPosition,
  currentTerm: Term,
  configuration: ConfigurationData | undefined,
  payloads: readonly Uint8Array[],
): ForcedWrite {
  const term = (Math.max(currentTerm, last.term) + 1) as Term
  const forced = configuration === undefined ? [] : [configuration, { ...configuration, context: new Uint8Array(0) }]
  const contents = [
    // The configuration is written twice, which confirms it, so the removed nodes are refused from the beginning.
    ...forced.map((each) => ({ kind: EntryKind.configuration, data: encodeConfiguration(each) })),
    ...payloads.map((data) => ({ kind: EntryKind.command, data })),
  ]
  const entries = contents.map((content, at): Entry => ({ term, index: (last.index + 1 + at) as LogIndex, ...content }))
  const commitIndex = (last.index + entries.length) as LogIndex
  return { hardState: { currentTerm: term, votedFor: nodeId, commitIndex }, entries }
}
