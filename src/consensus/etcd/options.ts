import type { Clock, ClusterId, Logger, NodeId } from '../../base/index.ts'
import type { Network, TlsOptions } from '../../protocol/wire/index.ts'
import type { Member } from '../decision-log/index.ts'
import type { EtcdEndpoints } from './client/client.ts'

export interface EtcdLogOptions extends EtcdEndpoints {
  /** The prefix of all keys of the log. Ends with a slash. */
  readonly prefix: string
  /**
   * The time to live of the lease: how long failover takes after the leader's machine has crashed. etcd may grant more.
   */
  readonly leaseSeconds: number
  /** Whether to drop etcd's history before the previous snapshot, unless other applications use it. */
  readonly compacts: boolean
  /** A snapshot is taken when the log in etcd has this many bytes. */
  readonly snapshotBytes: number
  /** Or this many batches. */
  readonly snapshotBatches: number
  readonly nodeId: NodeId
  readonly clusterId: ClusterId
  /** The configured coordinators, for their addresses. */
  readonly members: readonly Member[]
  /** Where this coordinator can be reached, as `host:port`. */
  readonly address: string
  /** For a connection to the leader; see LeaderMonitor. */
  readonly network?: Network | undefined
  /** For that connection. `tls` is for etcd. */
  readonly fleetTls?: TlsOptions | undefined
  readonly clock: Clock
  /** Runs a task at the end of the current turn of the event loop. */
  readonly later: (task: () => void) => void
  readonly randomFill: (bytes: Uint8Array) => void
  readonly logger: Logger
  /** Creates the entry that sets the guard after a rollback of the log. */
  readonly guardPayload: (reason: string) => Uint8Array
  /** Receives the duration of each append. */
  readonly onWritten?: ((durationMs: number) => void) | undefined
  /** Called once, when this coordinator cannot continue. End the process. */
  readonly onFatal: (error: Error) => void
}
