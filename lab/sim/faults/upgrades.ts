import type { Prng } from '../../../src/base/index.ts'
import type { Fault } from './fault.ts'

const JUMP_MS = 5_000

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

/**
 * Keeps only the first jump of a wall clock, and limits it. An upgraded log exempts unclaimed txids until ten seconds
 * after its identity, by the leader's clock. If a client is further ahead, its running transactions become foreign.
 */
export function withCloseClocks(faults: readonly Fault[]): Fault[] {
  const first = faults.find(({ action }) => action.kind === 'wallJump')
  return faults.flatMap((fault) => {
    const { action } = fault
    if (action.kind !== 'wallJump') return [fault]
    return fault === first ? [{ ...fault, action: { ...action, byMs: Math.sign(action.byMs) * JUMP_MS } }] : []
  })
}
