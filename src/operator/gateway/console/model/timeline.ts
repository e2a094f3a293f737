import type { TransactionTimesView } from '../../../../coordinator/admin-api/index.ts'
import type { Knowledge } from '../../../../protocol/index.ts'
import { resourceOfJoined } from '../../../../protocol/index.ts'

/** What happened to a transaction, in order. */
export interface Timeline {
  /** When its application requested the commit, in ms since 1970. */
  readonly requestedAtMs: number
  readonly steps: readonly { readonly afterMs: number; readonly where: string | undefined; readonly what: string }[]
}

export function timelineOf(times: TransactionTimesView, decision: Knowledge['kind']): Timeline {
  const { requestedAtMs, decidedMs, branches } = times
  const steps = branches.flatMap(({ participant, votedMs, endedMs }) => {
    const where = resourceOfJoined(participant) ?? participant
    return [
      ...(votedMs === undefined ? [] : [{ afterMs: votedMs, where, what: votedMs === 0 ? 'had prepared' : 'voted' }]),
      ...(endedMs === undefined || endedMs === 0 ? [] : [{ afterMs: endedMs, where, what: 'ended' }]),
    ]
  })
  if (decidedMs !== undefined) {
    const what = decision === 'committed' ? 'decided: commit' : 'decided: roll back'
    steps.push({ afterMs: decidedMs, where: '', what })
  }
  steps.sort((a, b) => a.afterMs - b.afterMs)
  return {
    requestedAtMs,
    steps: steps.map(({ afterMs, where, what }) => ({
      afterMs: Math.round(afterMs * 10) / 10,
      where: where === '' ? undefined : where,
      what,
    })),
  }
}
