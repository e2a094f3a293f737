import { onTestFinished } from 'vitest'
import { amount } from '../../lab/support/base/extent.ts'
import type { Prng } from '../../src/base/index.ts'
import { Killer, type Victim } from '../../src/demo/local-fleet/index.ts'
import type { Fleet } from './fleet.support.ts'

/** How long a test of random kills runs at least, in ms. */
export const runMs = amount(5_000, 15_000)
/** On a slow machine it goes on until enough has happened to prove something, but not for ever. */
const RUN_MS_MAX = 600_000

/** Begins the run. The answer says whether it goes on: at least for its time, and then until `isEnough`. */
export function enough(isEnough: () => boolean): () => boolean {
  const begunMs = performance.now()
  return () => {
    const ranMs = performance.now() - begunMs
    return ranMs < runMs || (ranMs < Math.max(runMs, RUN_MS_MAX) && !isEnough())
  }
}

interface RandomKills {
  readonly fleet: Fleet
  readonly participants: readonly Victim[]
  readonly prng: Prng
  /** The pause before a kill. */
  readonly pauseMs: () => number
  readonly counts: { kills: number }
}

/**
 * Kills a random participant, and every fifth time the leader, until the killer is stopped or the test ends.
 * The killer fails when a process has ended by itself.
 */
export function killAtRandom({ fleet, participants, prng, pauseMs, counts }: RandomKills): Killer {
  const killed = new Set<Victim>()
  const onFault = (fault: 'kill' | 'start', victim: Victim): void => {
    if (fault === 'kill' ? !victim.isRunning : !killed.delete(victim)) throw new Error(`${victim.name} ended by itself`)
    if (fault === 'kill') killed.add(victim)
  }
  const killer = new Killer({ victims: [...fleet.processes, ...participants], onFault })
  onTestFinished(() => killer.stop())
  killer.repeat(pauseMs, async () => {
    counts.kills += 1
    if (counts.kills % 5 !== 0) return killer.bounce(prng.pick(participants), prng.below(500))
    // Participants are also killed while this coordinator is down, or starts.
    const leader = await fleet.leaderProcess()
    await killer.kill(leader)
    killer.startLater(leader, 500, () => {})
  })
  return killer
}
