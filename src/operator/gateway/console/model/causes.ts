import type { TransactionCause } from '../../../../coordinator/admin-api/index.ts'

/** The label of each reason for an abort or a delay, and a sentence about a participant. */
const CAUSES: Readonly<Record<TransactionCause['reason'], readonly [string, (who: string) => string]>> = {
  votedAbort: ['Voted to abort', (who) => `${who} voted to abort.`],
  deadline: ['Deadline passed', (who) => `${who} did not vote in time.`],
  requested: ['Aborted by the application', () => 'The application requested the abort.'],
  presumed: ['Presumed abort', () => 'Its application did not commit it in time.'],
  unreachable: ['Unavailable', (who) => `${who} could not be reached, or had a transient failure.`],
  vote: ['Waiting for a vote', (who) => `It waited longest for the vote of ${who}.`],
  decision: ['Writing the decision', () => 'It waited longest for the log.'],
  acknowledgement: ['Waiting for an acknowledgement', (who) => `It waited longest for ${who} to commit.`],
}

export function isReason(text: string | null): text is TransactionCause['reason'] {
  return text !== null && Object.hasOwn(CAUSES, text)
}

/** A newer coordinator may know more reasons. */
export function causeLabel(reason: string): string {
  return isReason(reason) ? CAUSES[reason][0] : reason
}

export function describeCause({ reason, participant = 'A participant' }: TransactionCause): string {
  return isReason(reason) ? CAUSES[reason][1](participant) : reason
}
