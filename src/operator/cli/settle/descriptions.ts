import { type Knowledge, resourceOfJoined, type Settlement } from '../../../protocol/index.ts'

/** How a branch ended. */
export const FOUND = { committed: 'committed', aborted: 'rolled back', none: 'ended, result unknown' } as const

/** How a branch was found to have ended. */
export function describeFinding(found: keyof typeof FOUND): string {
  return found === 'none' ? FOUND.none : `found ${FOUND[found]}`
}

/** A summary of one settlement. */
export function describeSettlement({ action, found, standing, acknowledged }: Settlement): string {
  if (action === 'acknowledge') return `acknowledged: ${found === undefined ? 'an override' : FOUND[found]}`
  const seen = acknowledged ? ' (acknowledged)' : ''
  switch (standing) {
    case 'asDecided':
      return `${FOUND[found ?? 'none']}, as decided`
    case 'against':
      return `${FOUND[found ?? 'none']}, AGAINST the decision${seen}`
    case 'undecided':
      return `${FOUND[found ?? 'none']}, without a decision${seen}`
    case 'unclear':
      return `${FOUND.none}${seen}`
    default:
      return `requested to ${action}, result unknown${seen}`
  }
}

/** Why a transaction aborted, and which participant caused it. */
export function describeAbort({ reason, participant }: Extract<Knowledge, { kind: 'aborted' }>): string {
  return participant === undefined ? reason : `${reason} by ${resourceOfJoined(participant) ?? participant}`
}
