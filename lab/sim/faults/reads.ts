import type { FaultContext } from './context.ts'
import type { ActionOf } from './fault.ts'

/** Enough reads to overlap, which those of an ordinary run hardly do. checks/read-indexes.ts judges them. */
export function reads(context: FaultContext, { everyMs, forMs }: ActionOf<'reads'>): void {
  const { world, fleet } = context
  const random = world.random('overlapping reads')
  for (let atMs = 0; atMs < forMs; atMs += random.between(1, 2 * everyMs - 1)) {
    const node = random.pick(fleet.nodes)
    context.until(atMs, () => {
      const { process, server } = node
      if (process === undefined || server === undefined) return
      // A node without a leader refuses the read, which is correct.
      world.dispatch(process, () => void server.replica.readBarrier().catch(() => {}))
    })
  }
}
