import type { Prng } from '../../base/index.ts'
import type { Fault } from './fault.ts'

/** Upgrades one node after the other, in the first two thirds of a run. @param firstId the first free id */
export function drawRollingUpgrade(prng: Prng, nodes: number, untilMs: number, firstId: number): Fault[] {
  const beginMs = prng.between(1_000, Math.floor(untilMs / 3))
  const pauseMs = prng.between(100, Math.floor(untilMs / 3 / nodes))
  const first = prng.below(nodes)
  return Array.from({ length: nodes }, (_, index) => ({
    id: firstId + index,
    atMs: beginMs + index * pauseMs,
    action: { kind: 'upgrade', target: ((first + index) % nodes) + 1, downMs: prng.pick([0, 200]) },
  }))
}
