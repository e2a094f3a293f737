import type { InDoubtResource } from '../../../../coordinator/admin-api/index.ts'

/** Why a branch is still prepared although its transaction is decided, and how to fix that. */
export interface Obstacle {
  readonly reason: string
  readonly remedy: string | undefined
}

/** The table "Why a decided branch stays" of docs/operating/incidents.md. The first match applies. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [/the user may not do this/, 'GRANT the application’s user TO the coordinators’ user.'],
  [
    /still connected/,
    'Wait if its application is working, because it is about to end the branch. If the application hangs, stop it, or end that session with KILL CONNECTION.',
  ],
  [/does not acknowledge/, 'Fix the error that the leader has logged. Until then the transaction is half done.'],
  [/no instance is connected/, 'Start it, and check that it reaches the coordinators.'],
  [
    /not available|did not answer|ECONNREFUSED|ENOTFOUND/,
    'Bring it back, or fix the network path from the coordinators to it.',
  ],
]

/** @param place what the coordinators found where the branch is */
export function obstacleOf(place: InDoubtResource | undefined): Obstacle | undefined {
  if (place === undefined) return undefined
  const reason = place.error ?? place.resolverError ?? place.notes.find((note) => note.includes('still connected'))
  if (place.kind === 'unconfigured')
    return {
      reason: reason ?? 'no coordinator knows this database',
      remedy: 'Add it to resources in the configuration of every coordinator, and restart them one by one.',
    }
  if (reason === undefined) return undefined
  return { reason, remedy: REMEDIES.find(([sign]) => sign.test(reason))?.[1] }
}
