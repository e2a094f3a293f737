import type { Clock, Logger, NodeId } from '../../base/index.ts'
import type { RaftEvent, RaftStatus } from '../raft/index.ts'

/** The dependencies that all components of a running replica share. */
export interface NodeContext {
  readonly nodeId: NodeId
  readonly clock: Clock
  readonly logger: Logger
  /** The core's state, as of the last turn. */
  readonly status: () => RaftStatus
  /** Queues an event for the core's next turn. */
  readonly enqueue: (event: RaftEvent) => void
  /** Stops the node for good. */
  readonly onFatal: (error: Error) => void
}
