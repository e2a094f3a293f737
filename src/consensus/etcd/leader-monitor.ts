import { type Clock, type ClusterId, parseAddress } from '../../base/index.ts'
import {
  ConnectFailedError,
  helloOf,
  Link,
  type Network,
  type NodeIdentity,
  type TlsOptions,
} from '../../protocol/wire/index.ts'
import type { KnownLeader } from './values.ts'

interface LeaderMonitorParts {
  /** How to reach other coordinators. Without a network, only the expiry of its lease reveals that a leader is gone. */
  readonly network: Network | undefined
  readonly tls: TlsOptions | undefined
  readonly clock: Clock
  readonly seed: number
  readonly clusterId: ClusterId
  readonly identity: () => NodeIdentity
  /** Called when the leader's machine refuses a connection: no process listens at its address any more. */
  readonly onGone: (leader: KnownLeader) => void
}

/**
 * A connection to the leader that carries no messages. It breaks at once when the leader's process dies. When its
 * machine then refuses a new connection, the leader is gone, and the others need not wait for its lease.
 *
 * This may be wrong, for example behind a proxy. Then a live leader loses its key, and the fence keeps it from writing.
 */
export class LeaderMonitor {
  readonly #parts: LeaderMonitorParts
  #leader: KnownLeader | undefined
  #link: Link | undefined

  constructor(parts: LeaderMonitorParts) {
    this.#parts = parts
  }

  /** Watches this leader instead of the previous one. @param leader undefined to watch none */
  watch(leader: KnownLeader | undefined): void {
    if (leader?.createRevision === this.#leader?.createRevision) return
    this.#link?.close()
    this.#link = undefined
    this.#leader = leader
    const { network, tls, clock, seed, clusterId, identity, onGone } = this.#parts
    const endpoint = leader && parseAddress(leader.address)
    if (leader === undefined || endpoint === undefined || network === undefined) return
    this.#link = new Link({
      network,
      ...endpoint,
      tls,
      clock,
      seed,
      hello: () => helloOf({ role: 'peer', name: `node ${identity().nodeId}`, clusterId, node: identity() }),
      onUp: () => {},
      onDown: (error) => {
        if (isRefused(error)) onGone(leader)
      },
      onMessage: () => {},
    })
  }
}

function isRefused(error: Error): boolean {
  return error instanceof ConnectFailedError && (error.cause as NodeJS.ErrnoException).code === 'ECONNREFUSED'
}
