import type { Clock, ClusterId, NodeId } from '../../../base/index.ts'
import type { Disk } from '../../../wal/index.ts'
import type { ConfigurationData } from '../../raft/index.ts'

export interface RaftStorageOptions {
  readonly disk: Disk
  readonly directory: string
  readonly clusterId: ClusterId
  readonly nodeId: NodeId
  /** The size of one segment file. */
  readonly segmentBytesMax: number | undefined
  readonly clock: Clock
  /** 16 random bytes for the id of a new directory. Default: the system's secure generator. */
  readonly random?: () => Uint8Array
  /** Called once, when a write or sync fails. Nothing becomes durable afterwards. */
  readonly onFailure: (error: Error) => void
  /**
   * The first configuration of a fresh log. It is stored, so later edits of the configuration file do not change the
   * members.
   */
  readonly bootstrap?: ConfigurationData
  /**
   * Whether other nodes can be reached, so that they can rebuild this node when damage destroys a part of its log or
   * state. Without them the node refuses to start. The directory says whether there are other nodes.
   */
  readonly mayRebuild?: boolean
  /** Whether there are other nodes, if a damaged directory does not say. Default true. */
  readonly hasOthers?: boolean
  /** Runs a task later in the event loop. Default setImmediate. */
  readonly later?: ((task: () => void) => void) | undefined
}
