import type { Txid } from './ids.ts'
import { WaitForGraph } from './wait-for-graph.ts'

/** One transaction waits for another in one participant. */
export interface WaitEdge {
  readonly waiter: Txid
  readonly blocker: Txid
  readonly participant: string
}

/** Transactions that each wait for the next one, and the last one for the first. */
export interface Cycle<Edge extends WaitEdge = WaitEdge> {
  readonly victim: Txid
  /** The edge from each transaction to the next. */
  readonly edges: readonly Edge[]
}

/**
 * The cycles among these edges. Each has a different victim: once a transaction is one cycle's victim, it belongs to no
 * later cycle.
 */
export function cyclesOf<Edge extends WaitEdge>(edges: Iterable<Edge>): readonly Cycle<Edge>[] {
  const graph = new WaitForGraph()
  const between = new Map<string, Edge>()
  for (const edge of pruneAcyclic([...edges])) {
    graph.add(edge.waiter, edge.waiter, [edge.blocker])
    between.set(`${edge.waiter} ${edge.blocker}`, edge)
  }
  const cycles: Cycle<Edge>[] = []
  const lengthOf = (waiter: Txid): number => graph.deadlockOf(waiter)?.cycle.length ?? 0
  const waiters = [...new Set([...between.values()].map((edge) => edge.waiter))]
  const lengths = new Map(waiters.map((waiter) => [waiter, lengthOf(waiter)]))
  // Shortest first: a transaction that only queues for a lock of a deadlock is on a longer cycle, which ends with the
  // shorter one.
  for (const waiter of waiters.sort((a, b) => lengths.get(a)! - lengths.get(b)!)) {
    for (let found = graph.deadlockOf(waiter); found !== undefined; found = graph.deadlockOf(waiter)) {
      const { cycle, victim } = found
      cycles.push({
        victim,
        edges: cycle.map((txid, index) => between.get(`${txid} ${cycle[(index + 1) % cycle.length]}`)!),
      })
      graph.remove(victim)
    }
  }
  return cycles
}

/**
 * Removes edges to transactions that do not wait, repeatedly, until only edges remain that lead into a cycle. This
 * takes linear time, and usually removes everything: even among a thousand waiting transactions there is hardly ever a
 * cycle.
 */
function pruneAcyclic<Edge extends WaitEdge>(edges: readonly Edge[]): readonly Edge[] {
  const waitsLeft = new Map<Txid, number>()
  for (const { waiter } of edges) waitsLeft.set(waiter, (waitsLeft.get(waiter) ?? 0) + 1)
  const towards = Map.groupBy(edges, ({ blocker }) => blocker)
  const free = [...towards.keys()].filter((txid) => !waitsLeft.has(txid))
  for (const txid of free) {
    for (const { waiter } of towards.get(txid) ?? []) {
      const left = waitsLeft.get(waiter)! - 1
      waitsLeft.set(waiter, left)
      if (left === 0) free.push(waiter)
    }
  }
  const gone = new Set(free)
  return edges.filter(({ waiter, blocker }) => !gone.has(waiter) && !gone.has(blocker))
}

/** `A waits for B in flights, B waits for A in hotels`. */
export function describeCycle({ edges }: Cycle): string {
  return edges
    .map(({ waiter, blocker, participant }) => `${waiter} waits for ${blocker} in "${participant}"`)
    .join(', ')
}
