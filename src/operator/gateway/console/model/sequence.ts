import type { TransactionTimesView } from '../../../../coordinator/admin-api/index.ts'
import { resourceOfJoined } from '../../../../protocol/index.ts'
import { wholeSeconds } from './finding.ts'

/** A transaction over time. Times are in ms after the commit request; undefined if it has not happened. */
export interface Sequence {
  /** In ms since 1970. */
  readonly requestedAtMs: number
  /** When the leader began to write the decision: at the last vote, unless it stopped waiting for one. */
  readonly lastVoteMs: number | undefined
  readonly decidedMs: number | undefined
  readonly lanes: readonly {
    readonly branch: number
    readonly where: string
    /** 0: it was prepared before the request. */
    readonly votedMs: number | undefined
    /** It does not say how the branch ended, because that may have been against the decision. */
    readonly endedMs: number | undefined
    readonly isReadOnly: boolean
  }[]
}

/** The name by which an operator knows a participant. */
export function displayName(participant: string): string {
  return resourceOfJoined(participant) ?? participant
}

export function sequenceOf({ requestedAtMs, decidedMs, branches }: TransactionTimesView): Sequence {
  const votes = branches.flatMap(({ votedMs }) => votedMs ?? [])
  const lastMs = Math.max(0, ...votes)
  const hasAllVotes = votes.length === branches.length && lastMs <= (decidedMs ?? lastMs)
  return {
    requestedAtMs: wholeSeconds(requestedAtMs),
    lastVoteMs: hasAllVotes ? lastMs : decidedMs,
    decidedMs,
    lanes: branches.map(({ branch, participant, votedMs, endedMs }) => {
      const isReadOnly = votedMs !== undefined && endedMs === votedMs
      return { branch, where: displayName(participant), votedMs, endedMs, isReadOnly }
    }),
  }
}
