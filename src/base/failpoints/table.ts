import { CLIENT_POINTS, DATABASE_POINTS } from './client-points.ts'
import { COORDINATOR_POINTS } from './coordinator-points.ts'
import type { Failpoint } from './failpoint.ts'
import { JOINING_POINTS, KV_POINTS, SERVICE_POINTS } from './participant-points.ts'
import { RAFT_POINTS, WAL_POINTS } from './raft-points.ts'

/**
 * Every crash point, for the code, the simulator and the tests (`npm run crash-points -- --list` prints them). A name
 * is never reused for another step.
 */
export const FAILPOINTS = {
  ...COORDINATOR_POINTS,
  ...RAFT_POINTS,
  ...WAL_POINTS,
  ...CLIENT_POINTS,
  ...DATABASE_POINTS,
  ...KV_POINTS,
  ...SERVICE_POINTS,
  ...JOINING_POINTS,
} as const satisfies Record<string, Failpoint>

export type FailpointName = keyof typeof FAILPOINTS

export const FAILPOINT_NAMES = Object.keys(FAILPOINTS) as readonly FailpointName[]
