import { BRANCHES_MAX } from '../../base/index.ts'
import type { BranchRecord, Refusal } from '../../protocol/index.ts'
import { databaseParticipantName, guardedRefusal, refusal, resourceOfJoined } from '../../protocol/index.ts'
import type { RefusalReason } from '../ledger/index.ts'
import { pack } from './executions.ts'

/** The limits of a participant's name and its evidence in the log, in characters. */
const PARTICIPANT_CHARACTERS_MAX = 255
const EVIDENCE_CHARACTERS_MAX = 1_024

/** Why these branches can't be committed; undefined when they can. Nothing has been done at this point. */
export function checkCommitBranches(branches: readonly BranchRecord[]): Refusal | undefined {
  if (branches.length === 0)
    return incomplete('a commit names no branch; a transaction without branches needs no coordinator')
  for (const { kind, vote, branch, participant } of branches) {
    if (kind === 'local' && vote === undefined) {
      return incomplete(
        `local branch ${branch} (${participant}) came without a vote, and only its client can give one; prepare it first`,
      )
    }
  }
  return checkAbortBranches(branches)
}

/** Why these branches can't be recorded; undefined when they can. */
export function checkAbortBranches(named: readonly BranchRecord[]): Refusal | undefined {
  const branches = pack(named)
  if (branches.length > BRANCHES_MAX) {
    return incomplete(`the request names ${branches.length} branches; a transaction has at most ${BRANCHES_MAX}`)
  }
  for (const [i, { branch, participant, evidence }] of branches.entries()) {
    if (!Number.isInteger(branch) || branch < 0 || branch >= BRANCHES_MAX) {
      return incomplete(`${branch} is not a branch id; branches are numbered from 0 to ${BRANCHES_MAX - 1}`)
    }
    for (let j = 0; j < i; j++) {
      if (branches[j]!.branch === branch) return incomplete(`branch ${branch} is named twice`)
    }
    if (participant.length > PARTICIPANT_CHARACTERS_MAX || (evidence?.length ?? 0) > EVIDENCE_CHARACTERS_MAX) {
      return incomplete(
        `branch ${branch} has a name over ${PARTICIPANT_CHARACTERS_MAX} or evidence over ${EVIDENCE_CHARACTERS_MAX} characters`,
      )
    }
  }
  return undefined
}

/** True when both lists name the same branches of the same participants, in any order. */
export function nameSameBranches(a: readonly BranchRecord[], b: readonly BranchRecord[]): boolean {
  if (a.length !== b.length) return false
  return a.every(({ branch, kind, participant }) =>
    b.some((other) => other.branch === branch && other.kind === kind && other.participant === participant),
  )
}

/**
 * The name to record as the cause of an abort. A joined participant's name is new after each start, and the ledger has
 * room for few names (coordinator/ledger/outcome-word.ts). So all its runs are recorded as one.
 */
export function causeName(participant: string | undefined): string | undefined {
  if (participant === undefined) return undefined
  const resource = resourceOfJoined(participant)
  return resource === undefined ? participant.slice(0, PARTICIPANT_CHARACTERS_MAX) : databaseParticipantName(resource)
}

function incomplete(what: string): Refusal {
  return refusal('TXN_VOTES_INCOMPLETE', undefined, `${what}. Nothing was done`)
}

/** The answer to a caller whose record the ledger refused. */
export function ledgerRefusal(reason: RefusalReason): Refusal {
  switch (reason) {
    case 'olderThanWatermark':
      return refusal('TXN_TOO_OLD')
    case 'otherBranches':
      return refusal('TXN_OTHER_BRANCHES')
    case 'noBranches':
      return refusal('TXN_VOTES_INCOMPLETE')
    case 'guarded':
      return guardedRefusal()
  }
}
