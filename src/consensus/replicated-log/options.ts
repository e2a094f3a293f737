import {
  type Address,
  type ClusterId,
  ConcordatError,
  InvalidOptionsError,
  isLoopback,
  type Logger,
  type NodeId,
  option,
  parseAddress,
  parseClusterId,
} from '../../base/index.ts'
import { logReloads, TlsMaterial, type TlsOptions } from '../../protocol/wire/index.ts'
import type { Member } from '../decision-log/index.ts'
import type { StateMachine } from './state-machine.ts'

/** Options of a `ReplicatedLog`. Times are in milliseconds. */
export interface LogOptions<Command, Result, State> {
  /** The id of this node, 1 to 65535. An id is permanently bound to one data directory. */
  readonly node: number
  /**
   * All nodes with their addresses, the same on each: `{ 1: 'host:port', 2: … }`. Three survive the loss of one, five
   * that of two. Once the directory has a log, only `addMember` and `removeMember` change who is a member. If nodes
   * move, start each with the new addresses, and the leader updates the log.
   */
  readonly members: Readonly<Record<number, string>>
  /** The directory of this node's log, on persistent storage. Created if it is missing. Never copy it. */
  readonly data: string
  readonly machine: StateMachine<Command, Result, State>
  /** With an empty directory: wait until another node calls `addMember` for this one. Default false. */
  readonly join?: boolean
  /** `host:port` to listen on, if it differs from the address in `members`. */
  readonly listen?: string
  /**
   * `key`, `cert` and `ca`, as PEM strings or files that are read again when they change. Each node needs a certificate
   * for its address that `ca` has signed. Required unless all nodes are on this machine.
   */
  readonly tls?: Pick<TlsOptions, 'key' | 'cert' | 'ca'>
  /** The name of this log, 1 to 12 letters, digits or hyphens. Nodes with another name are refused. Default `log`. */
  readonly cluster?: string
  /** How long `propose` and `readBarrier` wait. Default 10,000. */
  readonly timeoutMs?: number
  /**
   * The nodes elect a new leader when the current one has been silent for one to two times this long. Default 1,000.
   */
  readonly electionTimeoutMs?: number
  /** The number of commands after which a node takes a snapshot and compacts its log. Default 100,000. */
  readonly snapshotEntries?: number
  /** Compare the nodes' states in the background, as `verify` does, and log an error if they differ. Default true. */
  readonly autoVerify?: boolean
  /** Called with the node that leads, or undefined while none is known. */
  readonly onLeader?: (leader: number | undefined) => void
  /** Receives events that no call can report. Default: warnings and errors go to the console. */
  readonly logger?: Logger
}

export interface CheckedLogOptions extends Omit<ReturnType<typeof logOptions>, 'node' | 'cluster' | 'tls'> {
  readonly nodeId: NodeId
  readonly clusterId: ClusterId
  readonly listen: Address
  readonly tls: TlsOptions | undefined
}

type AnyLogOptions = LogOptions<unknown, unknown, unknown>

const NODE_MAX = 65_535
const ADDRESS_FORM = '"host:port", for example "10.0.0.1:7600"'
const DAY_MS = 86_400_000

const timeout = option.whole(1, DAY_MS)
const hostAndPort = option.parsed(ADDRESS_FORM, parseAddress)
export const checkNode = option.rule<NodeId>(`a whole number from 1 to ${NODE_MAX}`, isNodeId)

/**
 * The default logger, so that a node's problems are never silent. It omits the fields, because each message is
 * self-contained.
 */
const consoleLogger: Logger = {
  debug: () => {},
  info: () => {},
  warn: (_, message) => console.warn(`concordat: ${message}`),
  error: (details, message) => console.error(`concordat: ${message}${stackOf((details as { err?: unknown }).err)}`),
}

const logOptions = option.object({
  node: option.passedOn<NodeId>(),
  members: checkMembers,
  data: option.directory,
  machine: checkMachine,
  join: option.withDefault(option.flag, false),
  listen: option.optional(hostAndPort),
  tls: option.passedOn<AnyLogOptions['tls']>(),
  cluster: option.withDefault(option.clusterId('1 to 12 letters, digits or hyphens'), parseClusterId('log')),
  timeoutMs: option.withDefault(timeout, 10_000),
  // Below this, a full garbage collection of the application triggers an election.
  electionTimeoutMs: option.withDefault(option.whole(100, 60_000), 1_000),
  snapshotEntries: option.withDefault(option.whole(1, 1e9), 100_000),
  autoVerify: option.withDefault(option.flag, true),
  onLeader: option.withDefault(option.callback<(leader: number | undefined) => void>(), () => {}),
  logger: option.logger(consoleLogger),
} satisfies option.ChecksOf<AnyLogOptions>)

/** @throws InvalidOptionsError that names the option and what was expected, TlsFailedError */
export function checkLogOptions<Command, Result, State>(
  options: LogOptions<Command, Result, State>,
): CheckedLogOptions {
  const { node, cluster, ...checked } = logOptions(options)
  const { members, join, tls, logger } = checked
  const own = members.find(({ nodeId }) => nodeId === node)
  if (own === undefined && !(join && isNodeId(node))) {
    const known = members.map(({ nodeId }) => nodeId).join(', ')
    throw new InvalidOptionsError('node', `one of the numbers in members (${known})`, node)
  }
  if (join && members.every(({ nodeId }) => nodeId === node))
    throw new InvalidOptionsError('members', 'the addresses of nodes that run already, because join is set', 'without')
  const listen = checked.listen ?? own
  if (listen === undefined)
    throw new InvalidOptionsError('listen', `${ADDRESS_FORM}, because this node is not in members`, undefined)
  return { ...checked, nodeId: node, clusterId: cluster, listen, tls: checkTls(tls, listen, logger) }
}

/** A node and its address. @throws InvalidOptionsError */
export function memberOf(key: string, node: unknown, address: unknown): Member {
  return { nodeId: checkNode(node, key), ...hostAndPort(address, key === 'node' ? 'address' : key) }
}

/** The `timeoutMs` of one call. @throws InvalidOptionsError */
export function checkTimeout(value: unknown, usualMs: number): number {
  return value === undefined ? usualMs : timeout(value, 'timeoutMs')
}

function isNodeId(node: unknown): node is NodeId {
  return typeof node === 'number' && Number.isInteger(node) && node >= 1 && node <= NODE_MAX
}

function checkMembers(members: unknown): readonly Member[] {
  const form = "an object of all nodes with their addresses, for example { 1: '10.0.0.1:7600', 2: '10.0.0.2:7600' }"
  if (typeof members !== 'object' || members === null || Array.isArray(members) || Object.keys(members).length === 0)
    throw new InvalidOptionsError('members', form, members)
  const checked = Object.entries(members).map(([node, address]) => memberOf(`members[${node}]`, Number(node), address))
  const addresses = checked.map(({ host, port }) => `${host}:${port}`)
  const twice = addresses.find((address, at) => addresses.indexOf(address) !== at)
  if (twice !== undefined) throw new InvalidOptionsError('members', 'a different address for each node', twice)
  return checked
}

function checkMachine(machine: unknown): AnyLogOptions['machine'] {
  const methods = ['apply', 'snapshot', 'restore'] as const
  const missing = methods.find((name) => typeof (machine as Record<string, unknown> | undefined)?.[name] !== 'function')
  if (missing === undefined) return machine as AnyLogOptions['machine']
  throw new InvalidOptionsError(
    'machine',
    'an object with the functions apply, snapshot and restore',
    `without ${missing}`,
  )
}

/** Any process that reaches the port can write the log, so TLS is required unless it listens on loopback. */
function checkTls(tls: AnyLogOptions['tls'], { host }: Address, logger: Logger): TlsOptions | undefined {
  if (tls === undefined) {
    if (isLoopback(host)) return undefined
    const why = `an object with key, cert and ca, because others can reach ${host}, and could write the log`
    throw new InvalidOptionsError('tls', why, undefined)
  }
  const { key, cert, ca } = tls ?? {}
  for (const [name, given] of Object.entries({ key, cert, ca })) {
    if (!(typeof given === 'string' || Buffer.isBuffer(given)))
      throw new InvalidOptionsError(`tls.${name}`, 'a PEM string or the path of a PEM file', typeof given)
  }
  const options = logReloads({ key, cert, ca, requestClientCertificate: true } as TlsOptions, logger)
  // Reads the files, so that a mistake is found before the log is opened.
  TlsMaterial.of(options)
  return options
}

/** The stack of the application's own error, for example in `apply`. */
function stackOf(error: unknown): string {
  if (error instanceof ConcordatError) return stackOf(error.cause)
  return error instanceof Error && error.stack !== undefined ? `\n${error.stack}` : ''
}
