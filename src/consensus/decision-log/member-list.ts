import type { NodeId } from '../../base/index.ts'
import { type LogIndex, NO_INDEX } from '../../protocol/index.ts'
import type { Endpoint } from '../../protocol/wire/index.ts'
import {
  type Configuration,
  type ConfigurationData,
  EMPTY_CONFIGURATION,
  isConfirmation,
  membersOf,
  simpleConfiguration,
} from '../raft/index.ts'
import { decodeMemberContext, encodeMemberContext, type MemberContext, type MemberDetails } from './member-context.ts'

/** A coordinator of the fleet and its address for the other coordinators. */
export interface Member {
  readonly nodeId: NodeId
  readonly host: string
  readonly port: number
}

/** A configuration that took effect, as the core reports it. */
export interface ConfigurationInForce extends ConfigurationData {
  readonly index: LogIndex
}

type Fields = Pick<MemberList, 'configuration' | 'index' | 'confirmed' | 'dismissed' | 'details' | 'forcedBecause'>

/** The members and their addresses at one entry of the log. Immutable. */
export class MemberList {
  readonly configuration: Configuration
  /** The entry with this configuration; 0 for the group's first one. */
  readonly index: LogIndex
  /** A quorum of these members knows durably that they are in force. */
  readonly confirmed: boolean
  /**
   * Removed nodes that may be shut down. A node that was just removed may still be needed, because some members may not
   * know of its removal and need its vote.
   */
  readonly dismissed: readonly NodeId[]
  readonly details: ReadonlyMap<NodeId, MemberDetails>
  /** The operator's reason for skipping the safety checks in this change; undefined if they were not skipped. */
  readonly forcedBecause: string | undefined

  private constructor({ configuration, index, confirmed, dismissed, details, forcedBecause }: Fields) {
    this.configuration = configuration
    this.index = index
    this.confirmed = confirmed
    this.dismissed = dismissed
    this.details = new Map(this.nodeIds.flatMap((id) => (details.has(id) ? [[id, details.get(id)!]] : [])))
    this.forcedBecause = forcedBecause
  }

  /** The members of a new group. All of them vote. */
  static bootstrap(members: readonly Member[]): MemberList {
    const details = new Map(members.map(({ nodeId, host, port }) => [nodeId, { host, port, storeId: undefined }]))
    return MemberList.#confirmed(simpleConfiguration(members.map(({ nodeId }) => nodeId)), NO_INDEX, { details })
  }

  /** The empty list of a node that waits to be added. */
  static empty(): MemberList {
    return MemberList.#confirmed(EMPTY_CONFIGURATION, NO_INDEX)
  }

  /** Decodes `data` from a snapshot. @throws ReplicaLogMalformedError */
  static from({ configuration, context, index }: ConfigurationInForce): MemberList {
    return MemberList.#confirmed(configuration, index, context.length === 0 ? {} : decodeMemberContext(context))
  }

  static #confirmed(configuration: Configuration, index: LogIndex, context: Partial<MemberContext> = {}): MemberList {
    const { details = new Map(), forcedBecause } = context
    const dismissed = configuration.retired
    return new MemberList({ configuration, index, confirmed: true, dismissed, details, forcedBecause })
  }

  /** The list after `change` takes effect. @throws ReplicaLogMalformedError */
  next(change: ConfigurationInForce): MemberList {
    const { configuration, context, index } = change
    // Without a context the leader made the change by itself, and the previous details remain valid.
    const { details, forcedBecause } = context.length === 0 ? this : decodeMemberContext(context)
    const confirmed = isConfirmation(this.configuration, change)
    return new MemberList({
      configuration,
      index: confirmed ? this.index : index,
      confirmed,
      // A leader proposes a configuration only after it has applied the previous one. So a quorum has the previous one,
      // and knows that it is committed.
      dismissed: this.configuration.retired,
      details,
      forcedBecause,
    })
  }

  /** The encoded form, without the index, for snapshots and checkpoints. */
  get data(): ConfigurationData {
    const { configuration, details, forcedBecause } = this
    return { configuration, context: encodeMemberContext({ details, forcedBecause }) }
  }

  /** All nodes that receive the log, voters first. */
  get nodeIds(): readonly NodeId[] {
    return membersOf(this.configuration)
  }

  isMember(nodeId: NodeId): boolean {
    return this.nodeIds.includes(nodeId)
  }

  /** True for a removed node, whose id is never used again. */
  isRetired(nodeId: NodeId): boolean {
    return this.configuration.retired.includes(nodeId)
  }

  /** True for a removed node that is no longer needed. */
  isDismissed(nodeId: NodeId): boolean {
    return this.dismissed.includes(nodeId)
  }

  /** `host:port`, or undefined if the node is not a member. */
  addressOf(nodeId: NodeId): string | undefined {
    const details = this.details.get(nodeId)
    return details === undefined ? undefined : formatEndpoint(details)
  }
}

/** `host:port`, with brackets around IPv6. */
export function formatEndpoint({ host, port }: Endpoint): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

export function isSameEndpoint(a: Endpoint, b: Endpoint): boolean {
  return a.host === b.host && a.port === b.port
}
