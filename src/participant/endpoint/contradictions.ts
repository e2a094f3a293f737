import type { BranchEnd } from './local-participant.ts'

/** Why a branch did not end as decided. `lost`: its vote to commit is missing. */
export type Contradiction = Exclude<BranchEnd, 'readOnly'> | 'lost'

const ENDED = 'the branch had already ended otherwise than decided, so the decision was not carried out'
const SHOWN =
  'concordat in-doubt shows the branch to operators. Check whether a database was restored, or failed over to a replica that lacked the branch'

/** The log message for each. */
export const CONTRADICTIONS: Readonly<Record<Contradiction, string>> = {
  committed: ENDED,
  aborted: ENDED,
  unknown: `the transaction committed, but there is no record of this branch here: its work is lost, or was committed and forgotten. ${SHOWN}`,
  lost: `the transaction committed, but the branch’s vote is missing in the journal, which can’t have forgotten it yet. Nothing was changed. ${SHOWN}`,
}
