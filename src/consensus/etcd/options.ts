import type { Clock, ClusterId, Logger, NodeId } from '../../base/index.ts'
import type { Network, TlsOptions } from '../../protocol/wire/index.ts'
import type { Member } from '../decision-log/index.ts'
import type { EtcdPlace } from './client/client.ts'

export interface EtcdLogOptions extends EtcdPlace {
  /** All keys of the log begin with it. Ends with a slash. */
  readonly prefix: string
  /** How long after a crash of its machine the leader keeps the others from leading. etcd may grant more. */
  readonly leaseSeconds: number
  /** Whether to drop etcd's history before the previous snapshot. */
  readonly compacts: boolean
  /** A snapshot is taken when the log in etcd has this many bytes. */
  readonly snapshotBytes: number
  /** Or this many batches. */
  readonly snapshotBatches: number
  readonly nodeId: NodeId
  readonly clusterId: ClusterId
  /** The coordinators of the configuration, for their addresses. */
  readonly members: readonly Member[]
  /** Where this coordinator can be reached, as `host:port`. */
  readonly address: string
  /** For a connection to the leader; see LeaderLink. */
  readonly network?: Network | undefined
  /** For that connection. `tls` is for etcd. */
  readonly fleetTls?: TlsOptions | undefined
  readonly clock: Clock
  /** Runs a task at the end of the current turn of the event loop. */
  readonly later: (task: () => void) => void
  readonly randomFill: (bytes: Uint8Array) => void
  readonly logger: Logger
  /** Makes the entry that sets the guard after a rollback of the log. */
  readonly guardPayload: (reason: string) => Uint8Array
  /** Receives how long etcd took for each append. */
  readonly onWritten?: ((durationMs: number) => void) | undefined
  /** Called once, when this coordinator cannot continue. End the process. */
  readonly onFatal: (error: Error) => void
}
