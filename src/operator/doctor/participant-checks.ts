import type { NodeStatus, ParticipantStatus } from '../../coordinator/admin-api/index.ts'
import type { Findings } from './finding.ts'

/** A decision is normally acknowledged long before this. */
const LATE_WARNING_MS = 60_000

/**
 * Checks services and key-value stores from the leader's status: only the leader collects votes and
 * acknowledgements.
 */
export function checkParticipants({ participants, unconfigured }: NodeStatus, findings: Findings): void {
  const absent = participants.filter(({ instances }) => instances === 0).map(({ name }) => name)
  if (absent.length > 0)
    findings.warning(
      'noInstance',
      `No instance of ${absent.join(', ')} is connected to the leader, so transactions that need its vote wait until their deadline and abort.`,
      'Start it. If it runs, check in its log that it reaches every coordinator and that its certificates are accepted.',
    )
  for (const each of participants) checkLate(each, findings)
  for (const { name, branches } of unconfigured) {
    const [what, them] =
      branches === 1 ? ['A decided branch waits', 'it'] : [`${branches} decided branches wait`, 'them']
    findings.error(
      'resourceUnknown',
      `${what} in database ${name}, which is not configured on the leader, so it can't settle ${them}.`,
      'Add the database to resources, on every coordinator.',
    )
  }
}

/** Warns when a participant has not acknowledged a decision for a long time. */
export function checkLate({ name, late }: ParticipantStatus, findings: Findings): void {
  if (late === undefined || late.oldestMs < LATE_WARNING_MS) return
  const what = late.count === 1 ? 'a decision' : `${late.count} decisions, the oldest`
  findings.warning(
    'notAcknowledged',
    `${name} has not acknowledged ${what} for ${Math.round(late.oldestMs / 1_000)} s: its branches keep their locks, and those transactions are half done.`,
    'Check that it runs, and read its log. To list the branches: concordat in-doubt.',
  )
}
