import {
  bytes,
  CodecError,
  decodeField,
  encodeField,
  inFormat,
  list,
  nodeIdField,
  record,
  u16,
} from '../../../base/index.ts'
import type { Configuration } from '../types.ts'
import { configurationFault } from './configuration.ts'

/** A configuration with the data that the shell needs while it is in force: the members' addresses. */
export interface ConfigurationData {
  readonly configuration: Configuration
  /** Opaque to Raft. Empty in changes that a leader made by itself: then the previous context remains valid. */
  readonly context: Uint8Array
}

// The format of a configuration in an entry's data and in the headers of snapshots. Big-endian:
//
//   version u8 = 1
//   voters, votersOutgoing, learners, learnersNext, rebuilding, retired:
//     each: count u16, then node ids u16, none twice
//   context length u32, then its bytes
//
// Nothing may follow. A node must stop at a version that it does not know, because it cannot know the voters.

const nodes = list(u16, nodeIdField)
const configuration = record<Configuration>((read) => ({
  voters: read(nodes),
  votersOutgoing: read(nodes),
  learners: read(nodes),
  learnersNext: read(nodes),
  rebuilding: read(nodes),
  retired: read(nodes),
}))
const layout = inFormat(
  1,
  record<ConfigurationData>((read) => ({ configuration: read(configuration), context: read(bytes) })),
)

export function encodeConfiguration(data: ConfigurationData): Uint8Array {
  return encodeField(layout, data)
}

/**
 * Decodes the output of `encodeConfiguration`. The context is a copy.
 *
 * @throws CodecError for anything else, including an invalid configuration
 */
export function decodeConfiguration(data: Uint8Array): ConfigurationData {
  const { configuration, context } = decodeField(layout, data)
  const fault = configurationFault(configuration)
  if (fault !== undefined) throw new CodecError(`the configuration is invalid: ${fault}`)
  return { configuration, context: Uint8Array.from(context) }
}
