import {
  CodecError,
  decodeField,
  encodeField,
  type Field,
  inFormat,
  list,
  type NodeId,
  nodeIdField,
  record,
  text,
  u16,
} from '../../base/index.ts'
import type { Endpoint } from '../../protocol/wire/index.ts'
import { ReplicaLogMalformedError } from './errors.ts'

/** The replica's data about a member, stored in the configuration. */
export interface MemberDetails extends Endpoint {
  /** The store id to which the node id is bound; known once the leader has met the node. */
  readonly storeId: string | undefined
}

/** The part of a configuration that is opaque to Raft. */
export interface MemberContext {
  readonly details: ReadonlyMap<NodeId, MemberDetails>
  /** The operator's reason for forcing the change without the safety checks. */
  readonly forcedBecause: string | undefined
}

// The context of a configuration (consensus/raft/membership/configuration-codec.ts). Big-endian; strings have a u16
// length:
//
//   version u8 = 1
//   count u16, then for each member: node id u16 | host text | port u16 | store id text, empty when it is not known
//   why the change was forced: text, empty when it was not
//
// Nothing may follow. A node must stop at a version that it does not know, because it could not reach its peers.

const optionalText: Field<string | undefined> = {
  write: (writer, value) => writer.text(value ?? ''),
  read: (reader) => reader.text() || undefined,
}
const details = record<MemberDetails>((read) => ({ host: read(text), port: read(u16), storeId: read(optionalText) }))
const members = list(
  u16,
  record((read) => ({ nodeId: read(nodeIdField), details: read(details) })),
)
const layout = inFormat(
  1,
  record((read) => ({ members: read(members), forcedBecause: read(optionalText) })),
)

export function encodeMemberContext({ details, forcedBecause }: MemberContext): Uint8Array {
  return encodeField(layout, { members: [...details].map(([nodeId, details]) => ({ nodeId, details })), forcedBecause })
}

/** @throws ReplicaLogMalformedError for anything that `encodeMemberContext` does not write */
export function decodeMemberContext(context: Uint8Array): MemberContext {
  try {
    const { members, forcedBecause } = decodeField(layout, context)
    return { details: new Map(members.map(({ nodeId, details }) => [nodeId, details])), forcedBecause }
  } catch (cause) {
    if (!(cause instanceof CodecError)) throw cause
    throw new ReplicaLogMalformedError(`the addresses of a configuration: ${cause.message}`, { cause })
  }
}
