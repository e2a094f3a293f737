import {
  type ByteReader,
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

const VERSION = { protocolMajor: PROTOCOL_MAJOR, protocolMinor: PROTOCOL_MINOR }

export function helloOf(given: Given<Hello, 'role' | 'name', 'clusterId' | 'node' | 'token'>): Hello {
  const { role, name, clusterId, node, token } = given
  const hello = { kind: 'hello', ...VERSION, role, clusterId, node, name } as const
  return token === undefined ? hello : { ...hello, token }
}

export function welcomeOf(given: Given<Welcome, 'clusterId' | 'node', 'leader'>): Welcome {
  const { clusterId, node, leader } = given
  return { kind: 'welcome', ...VERSION, clusterId, node, leader }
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

const helloFields = record<Pick<Hello, 'role' | 'clusterId' | 'node' | 'name'>>((read) => ({
  role: read(role),
  clusterId: read(optional(clusterIdField)),
  node: read(optional(identity)),
  name: read(text),
}))
const welcomeFields = record<Pick<Welcome, 'clusterId' | 'node' | 'leader'>>((read) => ({
  clusterId: read(clusterIdField),
  node: read(identity),
  leader: read(optional(leaderHint)),
}))
const run = optional(record<NodeRun>((read) => ({ incarnation: read(u53), doubtful: read(flag) })))
const token = optional(text)

export const hello: Field<Hello> = {
  write: (writer, message) => {
    version.write(writer, message)
    helloFields.write(writer, message)
    if (message.node !== undefined) run.write(writer, message.node.run)
    token.write(writer, message.token)
  },
  read: (reader) => {
    const peerVersion = version.read(reader)
    const { node, ...rest } = helloFields.read(reader)
    const whole = node === undefined ? node : readRun(reader, node)
    const secret = token.read(reader)
    skipNewerFields(reader, peerVersion)
    return { kind: 'hello', ...peerVersion, ...rest, node: whole, ...(secret !== undefined && { token: secret }) }
  },
}

export const welcome: Field<Welcome> = {
  write: (writer, message) => {
    version.write(writer, message)
    welcomeFields.write(writer, message)
    run.write(writer, message.node.run)
  },
  read: (reader) => {
    const peerVersion = version.read(reader)
    const first = welcomeFields.read(reader)
    const node = readRun(reader, first.node)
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

function readRun(reader: ByteReader, node: NodeIdentity): NodeIdentity {
  const found = run.read(reader)
  return found === undefined ? node : { ...node, run: found }
}

/** A newer minor version may append fields, which are skipped. From the same version, leftover bytes mean damage. */
function skipNewerFields(reader: ByteReader, { protocolMajor, protocolMinor }: Version): void {
  if (protocolMajor !== PROTOCOL_MAJOR || protocolMinor > PROTOCOL_MINOR) reader.take(reader.remaining)
}
