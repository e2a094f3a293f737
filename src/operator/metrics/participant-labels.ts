import { isParticipantName } from '../../base/index.ts'
import { resourceOfJoined, withoutEscapeMark } from '../../protocol/index.ts'

/** Further names are labelled `other`, to bound the number of time series. */
export const PARTICIPANTS_MAX = 50

/** Gives each participant its label. A joined service has a new name at each start, so it gets that of its database. */
export function participantLabels(configured: readonly string[]): (participant: string) => string {
  const known = new Set(configured.slice(0, PARTICIPANTS_MAX))
  return (marked) => {
    const participant = withoutEscapeMark(marked)
    if (known.has(participant)) return participant
    const name = resourceOfJoined(participant) ?? participant
    if (known.size < PARTICIPANTS_MAX && isParticipantName(name)) known.add(name)
    return known.has(name) ? name : 'other'
  }
}
