/** Pure: the entry format, and resending commands so that each takes effect at most once. */
export { decodeEntry, encodeEntry, type LogEntry } from './entry.ts'
export { type CommandProposal, Proposals } from './proposals.ts'
