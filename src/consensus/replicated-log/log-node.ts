import { randomBytes } from 'node:crypto'
import { resolve } from 'node:path'
import { type NodeId, sleep, systemClock } from '../../base/index.ts'
import { type Network, tcpNetwork } from '../../protocol/wire/index.ts'
import { nodeDisk } from '../../wal/index.ts'
import { NodeNotMemberError, NodeRemovedError } from '../decision-log/index.ts'
import { Replica } from '../replica/index.ts'
import type { CheckedMachine } from './checked-machine.ts'
import { LogMembersError, LogStoppedError, StateMachineError } from './errors.ts'
import { prepareMachine } from './initial-state.ts'
import { LeaderClient } from './leader-client.ts'
import { LogListener } from './log-listener.ts'
import { LogMembers } from './log-members.ts'
import type { CheckedLogOptions } from './options.ts'
import type { LogEntry } from './proposals/index.ts'
import { CommandProposer } from './proposer.ts'
import { StateChecks } from './state-checks.ts'
import { StateMachineHost } from './state-machine-host.ts'

/** How long to wait for another leader before this one closes. */
const HAND_OVER_MS = 1_000
/** How long `close` waits for the results of calls, while there is a leader. */
const DRAIN_MS = 2_000
const DRAIN_POLL_MS = 5
/** The interval at which this node checks whether it was removed. */
const REMOVAL_POLL_MS = 100

/** Creates the error for a call. Each call gets its own, with its own stack trace. */
type Stop = () => LogStoppedError

/**
 * Wires the components of one node together: Raft, the state machine, the listener, and the connection to the leader.
 */
export class LogNode {
  readonly replica: Replica
  readonly machine: CheckedMachine
  readonly host: StateMachineHost
  readonly stateChecks: StateChecks
  readonly proposer: CommandProposer
  readonly members: LogMembers
  /** Resolves with the error that ended this node. */
  readonly failed: Promise<Error>
  readonly #options: CheckedLogOptions
  readonly #network: Network
  readonly #run = randomBytes(6).readUIntBE(0, 6)
  readonly #link: LeaderClient
  readonly #fail: (error: Error) => void
  readonly #removalPoll = systemClock.every(REMOVAL_POLL_MS, () => this.#checkRemoved())
  #port: LogListener | undefined
  #leader: NodeId | undefined
  /** The reason for the leader's most recent refusal. */
  #refusal: string | undefined
  #stopped: Stop | undefined
  #isAnnouncing = false

  /** Opens the directory and the port. */
  static async open(options: CheckedLogOptions, machine: CheckedMachine): Promise<LogNode> {
    const { promise: failed, resolve: fail } = Promise.withResolvers<Error>()
    const network = tcpNetwork(options.tls)
    const { nodeId, clusterId, members, join, data, tls, electionTimeoutMs, snapshotEntries, logger } = options
    const replica = await Replica.open({
      nodeId,
      clusterId,
      members,
      join,
      directory: resolve(data),
      disk: nodeDisk,
      network,
      tls,
      clock: systemClock,
      seed: randomBytes(4).readUInt32BE(),
      options: {
        electionTimeoutMs,
        snapshotEntries,
        tailEntries: Math.min(snapshotEntries, TAIL_ENTRIES),
        // A caller waits until its own node has applied its command.
        batchesSpareFollowers: false,
      },
      logger,
      onFatal: (error) => fail(publicError(error)),
    })
    const node = new LogNode(options, machine, replica, network, failed, fail)
    try {
      const { unknownPeers } = replica
      if (replica.isAloneAmongUnknownPeers) throw wouldSplit(options.nodeId, replica)
      if (unknownPeers.length > 0) logger.warn({ unknownPeers }, unknownPeersWarning(unknownPeers))
      const hasSnapshot = replica.status().snapshot !== undefined
      await prepareMachine({ disk: nodeDisk, directory: resolve(data), machine, hasSnapshot, logger })
      await node.#start()
      return node
    } catch (error) {
      await node.close()
      throw error
    }
  }

  private constructor(
    options: CheckedLogOptions,
    machine: CheckedMachine,
    replica: Replica,
    network: Network,
    failed: Promise<Error>,
    fail: (error: Error) => void,
  ) {
    const { nodeId, clusterId, tls } = options
    this.#options = options
    this.#network = network
    this.#fail = fail
    this.replica = replica
    this.machine = machine
    this.failed = failed
    this.proposer = new CommandProposer({
      clock: systemClock,
      run: this.#run,
      term: () => replica.status().raft.currentTerm,
      obstacle: () => this.obstacle,
    })
    this.#link = new LeaderClient({
      nodeId,
      clusterId,
      network,
      tls,
      clock: systemClock,
      seed: this.#run,
      addressOf: (node) => replica.addressOf(node),
      onUp: (route) => this.proposer.begin(route),
      onDown: () => this.proposer.end(),
      onRefused: (number, reason) => {
        this.#refusal = reason
        this.proposer.refused(number)
      },
    })
    this.stateChecks = new StateChecks({
      ...options,
      machine,
      replica,
      proposer: this.proposer,
      clock: systemClock,
      isLeading: () => this.isLeading,
    })
    this.host = new StateMachineHost({
      machine,
      onApplied: (entry, index, result) => this.#applied(entry, index, result),
      onReplaced: () => {
        this.proposer.replaced()
        this.stateChecks.restored()
      },
      onLeading: () => this.#lead(),
      onFollowing: (leader) => this.#follow(leader),
    })
    this.members = new LogMembers({
      replica,
      clock: systemClock,
      isLeading: () => this.isLeading,
      isStopped: () => this.#stopped !== undefined,
      ask: (method, json) => this.#link.ask(method, json),
    })
    void failed.then((error) =>
      this.#stop(() => new LogStoppedError(`this node has stopped: ${error.message}`, { cause: error })),
    )
  }

  get isLeading(): boolean {
    return this.host.leadingTerm !== undefined
  }

  /** The node that leads, if one is known. */
  get leader(): NodeId | undefined {
    return this.#leader
  }

  /** The error for new calls, once this node has stopped. */
  get stopped(): LogStoppedError | undefined {
    return this.#stopped?.()
  }

  /** Why commands wait, as far as this node knows. */
  get obstacle(): string {
    if (this.#leader !== undefined) {
      const why = REFUSALS[this.#refusal ?? ''] ?? 'there was no answer'
      return `node ${this.#leader} leads, but ${why}`
    }
    const lost = this.replica.members().members.filter(({ connected }) => !connected)
    const why = lost.map(({ nodeId, failure = 'not connected yet' }) => `node ${nodeId}: ${failure}`)
    return `no leader is known${why.length === 0 ? '' : `, and this node lacks connections (${why.join('; ')})`}`
  }

  /** Transfers the leadership, waits briefly for calls in progress, then closes everything. */
  async close(): Promise<void> {
    if (this.#stopped === undefined) await this.replica.handOver(HAND_OVER_MS)
    const untilMs = systemClock.monotonicMs() + DRAIN_MS
    while (this.proposer.isBusy && this.#leader !== undefined && systemClock.monotonicMs() < untilMs)
      await sleep(systemClock, DRAIN_POLL_MS)
    this.#stop(() => new LogStoppedError('this log is closed; open it again'))
    await this.#port?.close()
    await this.replica.close()
  }

  async #start(): Promise<void> {
    const { clusterId, listen: endpoint, tls, logger } = this.#options
    this.#port = await LogListener.open({
      replica: this.replica,
      clusterId,
      network: this.#network,
      endpoint,
      tls,
      clock: systemClock,
      logger,
      leadingTerm: () => this.host.leadingTerm,
      answer: (method, json) => this.members.answer(method, json),
    })
    await this.replica.start(this.host)
  }

  #applied(entry: LogEntry, index: number, result: unknown): void {
    this.stateChecks.applied(entry, index)
    if (entry.run === this.#run) this.proposer.applied(entry, entry.kind === 'marker' ? index : result)
    else if (this.isLeading) this.#announceCommit()
  }

  /**
   * The node that proposed a command waits for the commit index, which normally travels with the next entries. If there
   * are none, a read barrier sends heartbeats at once; an idle leader would otherwise wait for its next tick.
   */
  #announceCommit(): void {
    if (this.#isAnnouncing) return
    this.#isAnnouncing = true
    // After all entries that are applied together.
    queueMicrotask(() => {
      this.#isAnnouncing = false
      const { lastIndex, lastApplied } = this.replica.status().raft
      if (lastIndex === lastApplied) this.replica.readBarrier().catch(() => undefined)
    })
  }

  #lead(): void {
    this.#link.follow(undefined)
    this.proposer.begin({ send: (_, entry) => this.#propose(entry) })
    this.#changeLeader(this.#options.nodeId)
  }

  #follow(leader: NodeId | undefined): void {
    this.proposer.end()
    // Raft knows a new leader before that one has applied the log of its predecessors.
    const other = leader === this.#options.nodeId ? undefined : leader
    this.#link.follow(other)
    this.#changeLeader(other)
  }

  #propose(entry: Buffer): boolean {
    const result = this.replica.propose(entry)
    if (result.kind === 'accepted') return true
    this.#refusal = result.reason
    return false
  }

  #changeLeader(leader: NodeId | undefined): void {
    if (leader === this.#leader) return
    this.#leader = leader
    this.#refusal = undefined
    if (this.#stopped !== undefined) return
    // An exception from the application's callback must not propagate into Raft.
    queueMicrotask(() => this.#options.onLeader(leader))
  }

  #checkRemoved(): void {
    if (this.replica.status().removed === true) this.#fail(new NodeRemovedError(this.#options.nodeId))
  }

  #stop(reason: Stop): void {
    if (this.#stopped !== undefined) return
    this.#stopped = reason
    systemClock.cancel(this.#removalPoll)
    this.#link.close()
    this.proposer.close(reason)
    this.stateChecks.close()
    // Close the listener, so that the other nodes notice at once.
    void this.#port?.close()
  }
}

/** The number of entries kept before a snapshot, for nodes that are slow or restart. */
const TAIL_ENTRIES = 50_000

/** Explanations of the leader's refusals. */
const REFUSALS: Readonly<Record<string, string>> = {
  backPressure: 'too many commands are in progress',
  diskFull: 'its disk is nearly full; free some space there',
}

/** Translates an error of the replica into the more specific public one. */
function publicError(error: Error): Error {
  if (error.cause instanceof StateMachineError) return error.cause
  return error instanceof NodeNotMemberError ? new LogMembersError('NODE_NOT_MEMBER', error.message, false) : error
}

/**
 * A single-node log cannot be extended through the `members` option: the new nodes would start a log of their own,
 * while this one continues alone.
 */
function wouldSplit(self: NodeId, replica: Replica): LogMembersError {
  const [nodes, own] = [replica.unknownPeers.join(' and '), `{ ${self}: '${replica.addressOf(self)}' }`]
  const what = `members lists node ${nodes} too, but this directory holds a log of node ${self} alone`
  const advice = `Open it with members: ${own}, start node ${nodes} with join: true, and call addMember for each`
  return new LogMembersError('NODE_NOT_MEMBER', `${what}. ${advice}`, false)
}

function unknownPeersWarning(unknownPeers: readonly number[]): string {
  const nodes = unknownPeers.join(', ')
  return `node ${nodes} is in the option members, but not a member: the log decides. Start it with join: true, and call addMember`
}
