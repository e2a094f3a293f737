import type { Plan } from '../faults/plan.ts'
import type { Note } from '../kernel/world.ts'
import { FAILURE_SCENES } from './failure-scenes.ts'
import { HISTORY_SCENES } from './history-scenes.ts'
import { RACE_SCENES } from './race-scenes.ts'
import { randomScene } from './random-scene.ts'
import { SWITCHOVER_SCENES } from './switchover-scenes.ts'
import { DecidingWorld, type Scene } from './world.ts'

export const SCENES: readonly Scene[] = [...FAILURE_SCENES, ...HISTORY_SCENES, ...RACE_SCENES, ...SWITCHOVER_SCENES]

/** One run of the profile `deciding`. Only a broken promise fails it, so that a mutant is not found by a harmless difference. */
export async function simulateDeciding(plan: Plan, onNote: ((note: Note) => void) | undefined) {
  const played = new DecidingWorld(sceneOf(plan), plan.seed, onNote)
  await played.play()
  const { seed, failure, hash, nowMs, steps, marks } = played.world
  const committed = played.transactions.filter(({ txid }) => played.oracle.isCommitted(txid)).length
  const tally = { committed, aborted: played.transactions.length - committed }
  return { seed, failure, hash: hash.digest, simulatedMs: nowMs, steps, marks, tally }
}

/** Of every 101 seeds, the first play the written scenes. The number is prime, so that a campaign of all profiles meets each scene. */
function sceneOf({ seed, workload, faultsMs }: Plan): Scene {
  const written = SCENES[(seed - 1) % 101]
  if (written !== undefined) return written
  return randomScene({
    replicas: workload.applications + 1,
    transactions: Math.min(workload.transactions, 150),
    durationMs: faultsMs,
    forks: seed % 3 === 0,
    synchronousFailover: seed % 5 < 2,
  })
}
