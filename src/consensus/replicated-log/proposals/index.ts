export { decodeEntry, encodeEntry, type LogEntry } from './entry.ts'
export { type Proposal, Proposals } from './proposals.ts'
