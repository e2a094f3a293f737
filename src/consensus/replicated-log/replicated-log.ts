import { awake, ConcordatError, type NodeId, sleep, systemClock, toError, withinTime } from '../../base/index.ts'
import { NotLeaderError } from '../decision-log/index.ts'
import { CheckedMachine } from './checked-machine.ts'
import { LogStoppedError, LogUnavailableError, LogValueError, StateMachineError } from './errors.ts'
import { LogNode } from './log-node.ts'
import { type LogStatus, logStatusOf } from './log-status.ts'
import {
  type CheckedLogOptions,
  checkLogOptions,
  checkNode,
  checkTimeout,
  type LogOptions,
  memberOf,
} from './options.ts'
import { type InspectedLog, inspectLog, type RecoveredLog, type RecoverOptions, recoverLog } from './recover.ts'
import { encodeLogValue, UnstorableValueError } from './value-codec.ts'
import type { Verification } from './verifier.ts'

/** Larger data should be stored elsewhere, with only a key in the log. */
const COMMAND_BYTES_MAX = 1024 * 1024
/** How long a change of the members may take by default: a new node first gets the whole state. */
const CHANGE_MS = 60_000
/** The delay before a read barrier is retried. */
const RETRY_MS = 20

/** The machines of open logs: two logs with one machine would apply every command twice. */
const machinesInUse = new WeakSet<object>()

/** Options of one call. */
export interface RequestOptions {
  /** How long to wait. Default: the log's `timeoutMs`; for a change of the members a minute. */
  readonly timeoutMs?: number
}

/**
 * One node of a replicated log (Raft). All nodes apply the same commands in the same order, each to its own state
 * machine. A command whose result was returned survives the loss of any minority of the nodes, and a power failure on
 * all of them.
 *
 * @example
 * import { ReplicatedLog } from 'concordat/raft'
 *
 * let count = 0
 * const log = await ReplicatedLog.open({
 *   node: 1,
 *   members: { 1: '127.0.0.1:7601', 2: '127.0.0.1:7602', 3: '127.0.0.1:7603' },
 *   data: './data-1',
 *   machine: {
 *     apply: (command: { add: number }) => (count += command.add),
 *     snapshot: () => count,
 *     restore: (state: number) => {
 *       count = state
 *     },
 *   },
 * })
 * const sum = await log.propose({ add: 1 })
 */
export class ReplicatedLog<Command, Result> {
  /** Resolves with the error that stopped this node. The process should then exit. */
  readonly failed: Promise<Error>
  readonly #options: CheckedLogOptions
  readonly #node: LogNode
  #closing: Promise<void> | undefined

  private constructor(options: CheckedLogOptions, node: LogNode) {
    this.#options = options
    this.#node = node
    this.failed = node.failed
  }

  /**
   * Opens the directory and the port, and joins the other nodes. It does not wait for them.
   *
   * @throws InvalidOptionsError, StateMachineError, TlsFailedError, ConnectFailedError when the port is taken,
   * WalLockedError when another process uses the directory, and the other errors of a log on disk
   */
  static async open<Command, Result, State>(
    options: LogOptions<Command, Result, State>,
  ): Promise<ReplicatedLog<Command, Result>> {
    const checked = checkLogOptions(options)
    const { machine } = checked
    if (machinesInUse.has(machine))
      throw new StateMachineError(
        'this machine belongs to another open log, and would apply every command twice: make one for each node',
      )
    const checkedMachine = new CheckedMachine(machine, systemClock, checked.logger)
    machinesInUse.add(machine)
    try {
      return new ReplicatedLog(checked, await awake(systemClock, () => LogNode.open(checked, checkedMachine)))
    } catch (error) {
      machinesInUse.delete(machine)
      throw error
    }
  }

  /**
   * Reports where the log of a stopped node ends, without changing anything.
   *
   * @throws WalLockedError while it runs
   */
  static inspect(data: string): Promise<InspectedLog> {
    return awake(systemClock, () => inspectLog(data))
  }

  /**
   * Makes a stopped node the only member, after a majority was lost for good. Commands that only the lost nodes had are
   * gone, even if they were acknowledged. If several nodes are left, choose the newest with `inspect`. The others can
   * never come back: open this one, and add nodes with new ids.
   *
   * @throws WalLockedError while it runs, RecoveryRefusedError when its log cannot be recovered
   */
  static recover(options: RecoverOptions): Promise<RecoveredLog> {
    return awake(systemClock, () => recoverLog(options))
  }

  /** The node that leads; undefined while none is known. */
  get leader(): number | undefined {
    return this.#node.leader
  }

  /** Whether this node is the leader. The answer may be outdated by the time you act on it. */
  get isLeader(): boolean {
    return this.#node.isLeading
  }

  /** The log and its members, as this node sees them. */
  status(): LogStatus {
    return logStatusOf(this.#node)
  }

  /**
   * Appends a command, on any node: a follower sends it to the leader. Resolves with what `apply` returned, once a
   * majority has the command on disk and this node has applied it. While leaders change, the log sends the command
   * again where that is safe, and never applies it twice.
   *
   * @throws LogUnavailableError: it was not applied, and never will be. LogOutcomeUnknownError: it may have been, or
   * may still be, once. LogStoppedError: nothing was done. LogValueError: its message says whether it was applied.
   */
  async propose(command: Command, options: RequestOptions = {}): Promise<Result> {
    const timeoutMs = checkTimeout(options.timeoutMs, this.#options.timeoutMs)
    this.#check()
    if (this.#node.machine.isApplying)
      throw new StateMachineError('apply must not propose: every node runs it, so each would propose the same')
    const bytes = encodeCommand(command)
    return (await this.#call(() => this.#node.proposer.propose(bytes, timeoutMs), this.propose)) as Result
  }

  /**
   * Resolves when this node has applied everything that was committed before the call. What you read from your state
   * then is as recent as a read at the leader.
   *
   * @throws LogUnavailableError, LogStoppedError
   */
  async readBarrier(options: RequestOptions = {}): Promise<void> {
    const timeoutMs = checkTimeout(options.timeoutMs, this.#options.timeoutMs)
    const deadlineMs = systemClock.monotonicMs() + timeoutMs
    await this.#call(async () => {
      while (!(await this.#hasCaughtUp(deadlineMs))) await sleep(systemClock, RETRY_MS)
    }, this.readBarrier)
  }

  /**
   * Compares the states of all members at one entry of the log. Waits up to `timeoutMs` for a leader, and as long again
   * for the members' answers.
   *
   * @throws LogDivergedError: they differ. StateMachineError: the state cannot be stored. LogUnavailableError,
   * LogStoppedError
   */
  async verify(options: RequestOptions = {}): Promise<Verification> {
    const timeoutMs = checkTimeout(options.timeoutMs, this.#options.timeoutMs)
    this.#check()
    return this.#call(() => this.#node.stateChecks.verify(timeoutMs), this.verify)
  }

  /**
   * Adds a node, which runs with `join: true`. Resolves when it has the log and votes. Call it again after an error; it
   * resumes where it stopped.
   *
   * @throws LogMembersError, InvalidOptionsError
   */
  async addMember(node: number, address: string, options: RequestOptions = {}): Promise<void> {
    const member = memberOf('node', node, address)
    const timeoutMs = checkTimeout(options.timeoutMs, CHANGE_MS)
    this.#check()
    await this.#call(() => this.#node.members.add(member, timeoutMs), this.addMember)
  }

  /**
   * Removes a node for good: its id is never used again.
   *
   * @throws LogMembersError, InvalidOptionsError
   */
  async removeMember(node: number, options: RequestOptions = {}): Promise<void> {
    const nodeId = checkNode(node, 'node')
    const timeoutMs = checkTimeout(options.timeoutMs, CHANGE_MS)
    this.#check()
    await this.#call(() => this.#node.members.remove(nodeId, timeoutMs), this.removeMember)
  }

  /**
   * Transfers the leadership to `to`, or to the node with the most complete log. Waits up to `timeoutMs` for a voter
   * that has not answered the leader yet.
   *
   * @throws LogMembersError: the leader remains
   */
  async transferLeadership(to?: number, options: RequestOptions = {}): Promise<void> {
    const nodeId: NodeId | undefined = to === undefined ? undefined : checkNode(to, 'to')
    const timeoutMs = checkTimeout(options.timeoutMs, this.#options.timeoutMs)
    this.#check()
    await this.#call(() => this.#node.members.transfer(nodeId, timeoutMs), this.transferLeadership)
  }

  /**
   * Transfers the leadership, waits up to two seconds for calls in progress, then closes the port and the directory.
   */
  close(): Promise<void> {
    this.#closing ??= awake(systemClock, () => this.#node.close()).finally(() =>
      machinesInUse.delete(this.#options.machine),
    )
    return this.#closing
  }

  /** Keeps the process alive meanwhile, and gives an error the caller's stack trace instead of a timer's. */
  async #call<T>(work: () => Promise<T>, caller: (...args: never[]) => unknown): Promise<T> {
    try {
      return await awake(systemClock, work)
    } catch (error) {
      if (error instanceof ConcordatError) Error.captureStackTrace(error, caller)
      throw error
    }
  }

  async #hasCaughtUp(deadlineMs: number): Promise<boolean> {
    this.#check()
    try {
      const leftMs = deadlineMs - systemClock.monotonicMs()
      await withinTime(systemClock, leftMs, this.#node.replica.readBarrier(), () => new DeadlineError())
      return true
    } catch (error) {
      if (!(error instanceof NotLeaderError || error instanceof DeadlineError)) throw this.#node.stopped ?? error
      if (systemClock.monotonicMs() < deadlineMs) return false
      throw new LogUnavailableError(`no leader has confirmed the read in time: ${this.#node.obstacle}`)
    }
  }

  #check(): void {
    const { stopped } = this.#node
    if (stopped !== undefined) throw stopped
    if (this.#closing !== undefined) throw new LogStoppedError('this log is closing; open it again')
  }
}

function encodeCommand(command: unknown): Buffer {
  try {
    const bytes = encodeLogValue(command, 'the command')
    if (bytes.length <= COMMAND_BYTES_MAX) return bytes
    const why = `the command has ${bytes.length} bytes, and at most ${COMMAND_BYTES_MAX} are stored`
    throw new LogValueError(`${why}; put its data elsewhere, and their key into the command`)
  } catch (error) {
    if (!(error instanceof UnstorableValueError)) throw error
    throw new LogValueError(`${toError(error).message}. Nothing was done`, { cause: error })
  }
}

class DeadlineError extends Error {}
