/** The interface of the replicated log, and what its two implementations (replica, etcd) share. */
export type { FrozenAt } from './applier.ts'
export { Applier } from './applier.ts'
export { hitWrites, MESSAGE_POINTS } from './crash-points.ts'
export type {
  DecisionLog,
  DecisionLogHandler,
  DecisionLogStatus,
  FrozenState,
  ProposeOptions,
  ProposeResult,
  SnapshotStatus,
  StateRestore,
} from './decision-log.ts'
export {
  FleetSplitError,
  FreezeFailedError,
  NodeNotMemberError,
  NodeStoreChangedError,
  NodeStoreOldError,
  NotLeaderError,
  ProposalTooLargeError,
  ReplicaLogMalformedError,
  SnapshotDamagedError,
  SnapshotVersionError,
} from './errors.ts'
export type { FleetLog, StopReason } from './fleet-log.ts'
export { isHandedOver } from './fleet-log.ts'
export { encodeMemberContext } from './member-context.ts'
export {
  MembersOutcomeUnknownError,
  MembersRefusedError,
  NodeRemovedError,
  NodeRunsTwiceError,
  TransferFailedError,
} from './member-errors.ts'
export type { Member } from './member-list.ts'
export { formatEndpoint, isSameEndpoint, MemberList } from './member-list.ts'
export type { ChangeOptions, MembersPlan, MembersRequest } from './members-request.ts'
export { planMembers } from './members-request.ts'
export type { MemberProblem, MemberRole, MembersView, MemberView } from './members-view.ts'
export { randomBytes, randomId } from './randomness.ts'
export { ReadBarriers } from './read-barriers.ts'
export type { SnapshotHeader } from './snapshot-format.ts'
export { decodeFooter, EMPTY_POSITION, FOOTER_BYTES, snapshotIdOf } from './snapshot-format.ts'
export { SnapshotParser } from './snapshot-parser.ts'
export { SnapshotStream } from './snapshot-stream.ts'
export type { PieceSource } from './snapshot-writer.ts'
export { encodeSnapshot } from './snapshot-writer.ts'
export { TimeSlicer } from './time-slicer.ts'
