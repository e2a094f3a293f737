import { NotLeaderError } from '../../consensus/decision-log/index.ts'
import type { Coordinator } from '../commit/index.ts'

/** @throws NotLeaderError with the current leader, if this node is a follower */
export function assertLeading(coordinator: Pick<Coordinator, 'status'>): void {
  const { leading, leader } = coordinator.status()
  if (!leading) throw new NotLeaderError(leader)
}
