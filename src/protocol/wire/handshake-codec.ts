import {
  type ByteReader,
  type ByteWriter,
  CodecError,
  clusterIdField,
  enumField,
  type Field,
  flag,
  optional,
  record,
  text,
  u53,
} from '../../base/index.ts'
import { identity, leaderHint, messageText } from './fields.ts'
import { MAGIC } from './frame.ts'
import {
  type Hello,
  type NodeIdentity,
  type NodeRun,
  type PeerRole,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type Rejected,
  type Welcome,
} from './messages.ts'

type Given<Message, Needed extends keyof Message, Optional extends keyof Message> = Pick<Message, Needed> & {
  readonly [Key in Optional]?: Message[Key] | undefined
}

/** A hello in this release's version, unless `protocolMinor` names an older one. */
export function helloOf(given: Given<Hello, 'role' | 'name', 'clusterId' | 'node' | 'token' | 'protocolMinor'>): Hello {
  const { role, name, clusterId, node, token, protocolMinor = PROTOCOL_MINOR } = given
  const hello = { kind: 'hello', protocolMajor: PROTOCOL_MAJOR, protocolMinor, role, clusterId, node, name } as const
  return token === undefined ? hello : { ...hello, token }
}

/** A welcome in this release's version, unless `protocolMinor` names an older one. */
export function welcomeOf(given: Given<Welcome, 'clusterId' | 'node', 'leader' | 'protocolMinor'>): Welcome {
  const { clusterId, node, leader, protocolMinor = PROTOCOL_MINOR } = given
  return { kind: 'welcome', protocolMajor: PROTOCOL_MAJOR, protocolMinor, clusterId, node, leader }
}

export function rejectionOf(code: string, message: string): Rejected {
  return { kind: 'rejected', code, message }
}

// These parts must stay the same in all future versions, because they are read before a version is agreed on: hello and
// welcome begin with `magic | u16 major | u16 minor`, and the whole of `rejected` is `magic | code | message | …`.

interface Version {
  readonly protocolMajor: number
  readonly protocolMinor: number
}

/** The beginning of a hello's or welcome's body. Readable for every major version. */
export const version: Field<Version> = {
  write: (writer, { protocolMajor, protocolMinor }) => {
    writer.u32(MAGIC)
    writer.u16(protocolMajor)
    writer.u16(protocolMinor)
  },
  read: (reader) => {
    readMagic(reader)
    return { protocolMajor: reader.u16(), protocolMinor: reader.u16() }
  },
}

const role = enumField<PeerRole>(['peer', 'client', 'participant', 'kv'], 'role')

/** The fields of a hello in protocol 1.0. */
const firstHello = record<Pick<Hello, 'role' | 'clusterId' | 'node' | 'name'>>((read) => ({
  role: read(role),
  clusterId: read(optional(clusterIdField)),
  node: read(optional(identity)),
  name: read(text),
}))
const firstWelcome = record<Pick<Welcome, 'clusterId' | 'node' | 'leader'>>((read) => ({
  clusterId: read(clusterIdField),
  node: read(identity),
  leader: read(optional(leaderHint)),
}))
const run = optional(record<NodeRun>((read) => ({ incarnation: read(u53), doubtful: read(flag) })))
const token = optional(text)

export const hello: Field<Hello> = {
  write: (writer, message) => {
    version.write(writer, message)
    firstHello.write(writer, message)
    writeRun(writer, message, message.node)
    // A field of 1.3: older readers skip it.
    if (message.protocolMinor >= 3) token.write(writer, message.token)
  },
  read: (reader) => {
    const peerVersion = version.read(reader)
    const { node, ...rest } = firstHello.read(reader)
    const whole = node === undefined ? node : readRun(reader, node, peerVersion.protocolMinor)
    const secret = peerVersion.protocolMinor < 3 ? undefined : token.read(reader)
    skipNewerFields(reader, peerVersion)
    return { kind: 'hello', ...peerVersion, ...rest, node: whole, ...(secret !== undefined && { token: secret }) }
  },
}

export const welcome: Field<Welcome> = {
  write: (writer, message) => {
    version.write(writer, message)
    firstWelcome.write(writer, message)
    writeRun(writer, message, message.node)
  },
  read: (reader) => {
    const peerVersion = version.read(reader)
    const first = firstWelcome.read(reader)
    const node = readRun(reader, first.node, peerVersion.protocolMinor)
    skipNewerFields(reader, peerVersion)
    return { kind: 'welcome', ...peerVersion, ...first, node }
  },
}

export const rejected: Field<Rejected> = {
  write: (writer, message) => {
    writer.u32(MAGIC)
    writer.text(message.code)
    messageText.write(writer, message.message)
  },
  // The sender may have any version, so bytes after the two strings are skipped.
  read: (reader) => {
    readMagic(reader)
    const message: Rejected = { kind: 'rejected', code: reader.text(), message: reader.text() }
    reader.take(reader.remaining)
    return message
  },
}

function readMagic(reader: ByteReader): void {
  if (reader.u32() !== MAGIC) throw new CodecError('the handshake does not begin with "CDTP"')
}

/** A field of 1.1, after all others: readers of 1.0 skip it. */
function writeRun(writer: ByteWriter, { protocolMinor }: Version, node: NodeIdentity | undefined): void {
  if (node !== undefined && protocolMinor >= 1) run.write(writer, node.run)
}

function readRun(reader: ByteReader, node: NodeIdentity, protocolMinor: number): NodeIdentity {
  const found = protocolMinor < 1 ? undefined : run.read(reader)
  return found === undefined ? node : { ...node, run: found }
}

/**
 * A newer minor version may append fields, which are skipped. From the same or an older version, leftover bytes mean
 * damage.
 */
function skipNewerFields(reader: ByteReader, { protocolMajor, protocolMinor }: Version): void {
  if (protocolMajor !== PROTOCOL_MAJOR || protocolMinor > PROTOCOL_MINOR) reader.take(reader.remaining)
}
