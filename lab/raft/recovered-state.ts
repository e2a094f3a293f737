import type { RecoveredState } from '../../src/consensus/raft/types.ts'
import { NO_INDEX, NO_TERM } from '../../src/protocol/raft-messages.ts'

/** The state of a node with a new, empty disk. */
export function emptyRecoveredState(): RecoveredState {
  return {
    hardState: { currentTerm: NO_TERM, votedFor: undefined, commitIndex: NO_INDEX },
    baseIndex: NO_INDEX,
    baseTerm: NO_TERM,
    termRuns: [],
    lastIndex: NO_INDEX,
    lastApplied: NO_INDEX,
    doubtful: false,
  }
}
