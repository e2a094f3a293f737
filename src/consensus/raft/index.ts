/** The Raft algorithm as a pure state machine: events in, effects out. */
export { ENTRY_OVERHEAD_BYTES, entriesBytes, entryBytes } from './log/positions.ts'
export { TermRuns } from './log/term-runs.ts'
export {
  EMPTY_CONFIGURATION,
  isJoint,
  isVoterIn,
  membersOf,
  simpleConfiguration,
  targetOf,
  votersOf,
} from './membership/configuration.ts'
export { type ConfigurationData, decodeConfiguration, encodeConfiguration } from './membership/configuration-codec.ts'
export { isConfirmation } from './membership/configuration-in-force.ts'
export { hasQuorum } from './membership/quorum.ts'
export { Raft } from './raft.ts'
export * from './types.ts'
