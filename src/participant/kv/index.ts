/** Runs a key-value store as a participant. */
export { type KvConfig, kvConfigSchema, optionsOf } from './config.ts'
export { KeyValueParticipant, KvNameChangedError, keyValueParticipant } from './key-value-participant.ts'
export type { KeyValueLimits, KeyValueParticipantOptions } from './options.ts'
