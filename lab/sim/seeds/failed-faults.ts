import type { Fault } from '../faults/fault.ts'

/**
 * The faults of seeds that once failed, as they were drawn then. So these runs stay the same when the drawing of faults
 * changes.
 */
export const FAULTS_OF: Readonly<Record<number, readonly Fault[]>> = {
  5212: [
    { id: 19, atMs: 1000, action: { kind: 'swapMember', target: 4, forMs: 8000 } },
    {
      id: 20,
      atMs: 1000,
      ambush: { moment: 'joint', nth: 1, afterMs: 0 },
      action: { kind: 'splitJoint', forMs: 3096 },
    },
    { id: 21, atMs: 6000, action: { kind: 'swapMember', target: 2, forMs: 8000 } },
    {
      id: 22,
      atMs: 6000,
      ambush: { moment: 'joint', nth: 1, afterMs: 3 },
      action: { kind: 'splitJoint', forMs: 2746 },
    },
  ],
  10423: [
    { id: 0, atMs: 927, action: { kind: 'pause', target: 'leader', forMs: 1829 } },
    { id: 1, atMs: 1059, action: { kind: 'pause', target: 2, forMs: 1056 } },
    { id: 2, atMs: 2999, action: { kind: 'crash', target: 2, death: 'power', downMs: 4000 } },
    { id: 3, atMs: 4075, action: { kind: 'pause', target: 3, forMs: 592 } },
    { id: 4, atMs: 4858, action: { kind: 'crash', target: 'application:1', death: 'power', downMs: 50 } },
    { id: 5, atMs: 6487, action: { kind: 'misdirect', target: 2, byBytes: 1 } },
    { id: 6, atMs: 8107, action: { kind: 'upgrade', target: 2, downMs: 200 } },
  ],
  15166: [
    { id: 127, atMs: 1000, action: { kind: 'addMember', forced: false, forMs: 3000 } },
    { id: 128, atMs: 3032, action: { kind: 'demote', target: 'leader', forMs: 3000 } },
    {
      id: 129,
      atMs: 1000,
      ambush: { moment: 'removed', nth: 1, afterMs: 0 },
      action: { kind: 'partition', side: ['subject', 'bystander'], oneWay: false, reachable: true, forMs: 2152 },
    },
    { id: 130, atMs: 6000, action: { kind: 'addMember', forced: false, forMs: 3000 } },
    { id: 131, atMs: 9328, action: { kind: 'removeMember', target: 'leader', forMs: 3000 } },
    {
      id: 132,
      atMs: 6000,
      ambush: { moment: 'removed', nth: 1, afterMs: 0 },
      action: { kind: 'partition', side: ['subject', 'bystander'], oneWay: false, reachable: true, forMs: 2263 },
    },
    { id: 133, atMs: 11000, action: { kind: 'addMember', forced: false, forMs: 3000 } },
    { id: 134, atMs: 14418, action: { kind: 'demote', target: 'leader', forMs: 3000 } },
    {
      id: 135,
      atMs: 11000,
      ambush: { moment: 'removed', nth: 1, afterMs: 0.5 },
      action: { kind: 'partition', side: ['subject', 'bystander'], oneWay: false, reachable: true, forMs: 2294 },
    },
    { id: 136, atMs: 16000, action: { kind: 'addMember', forced: false, forMs: 3000 } },
    { id: 137, atMs: 19052, action: { kind: 'demote', target: 'leader', forMs: 3000 } },
    {
      id: 138,
      atMs: 16000,
      ambush: { moment: 'removed', nth: 1, afterMs: 0 },
      action: { kind: 'partition', side: ['subject', 'bystander'], oneWay: false, reachable: true, forMs: 1997 },
    },
  ],
  20588: [
    { id: 0, atMs: 751, action: { kind: 'partition', side: [2, 1], oneWay: true, reachable: true, forMs: 1857 } },
    { id: 1, atMs: 3444, action: { kind: 'upgrade', target: 2, downMs: 0 } },
    { id: 2, atMs: 1000, action: { kind: 'pause', target: 'leader', forMs: 974 } },
    { id: 3, atMs: 1000, action: { kind: 'partition', side: ['leader'], oneWay: false, reachable: true, forMs: 974 } },
    {
      id: 4,
      atMs: 1000,
      ambush: { moment: 'elected', nth: 1, afterMs: 10 },
      action: { kind: 'partition', side: ['subject'], oneWay: false, reachable: true, forMs: 2120 },
    },
    {
      id: 5,
      atMs: 1000,
      ambush: { moment: 'elected', nth: 1, afterMs: 10 },
      action: { kind: 'bitFlip', target: 'bystander', bits: 3, seed: 4171170718 },
    },
    {
      id: 6,
      atMs: 1000,
      ambush: { moment: 'elected', nth: 1, afterMs: 10 },
      action: { kind: 'crash', target: 'bystander', death: 'power', downMs: 50 },
    },
    { id: 7, atMs: 1000, action: { kind: 'network', conditions: { latencyMs: 10, jitterMs: 10 }, forMs: 6000 } },
    { id: 8, atMs: 1000, action: { kind: 'swapMember', target: 1, forMs: 6000 } },
    {
      id: 9,
      atMs: 1000,
      ambush: { moment: 'change', nth: 2, afterMs: 19 },
      action: { kind: 'partition', side: ['subject'], oneWay: false, reachable: true, forMs: 441 },
    },
    {
      id: 10,
      atMs: 1000,
      ambush: { moment: 'elected', nth: 1, afterMs: 5 },
      action: { kind: 'addMember', forced: true, forMs: 6000 },
    },
  ],
}
