import type { Clock, Logger } from '../../base/index.ts'
import type { Replica } from '../replica/index.ts'
import type { CheckedMachine } from './checked-machine.ts'
import { LogOutcomeUnknownError, LogUnavailableError } from './errors.ts'
import type { LogEntry } from './proposals/index.ts'
import type { CommandProposer } from './proposer.ts'
import { type Verification, Verifier } from './verifier.ts'
import { VerifySchedule } from './verify-schedule.ts'

export interface StateChecksOptions {
  readonly nodeId: number
  readonly machine: CheckedMachine
  readonly replica: Replica
  readonly proposer: CommandProposer
  readonly clock: Clock
  readonly logger: Logger
  readonly autoVerify: boolean
  readonly timeoutMs: number
  readonly isLeading: () => boolean
}

/** Connects a node to the `Verifier` and its schedule. */
export class StateChecks {
  readonly #options: StateChecksOptions
  readonly #verifier: Verifier
  readonly #schedule: VerifySchedule | undefined
  /** The end of the log at start-up. Earlier checks are only replayed: no caller waits for this node's digest. */
  readonly #start: { readonly lastIndex: number; readonly currentTerm: number }
  #isClosed = false

  constructor(options: StateChecksOptions) {
    const { nodeId, machine, replica, clock, logger, isLeading } = options
    this.#options = options
    this.#start = replica.status().raft
    this.#verifier = new Verifier({
      node: nodeId,
      clock,
      logger,
      digest: () => machine.digest(),
      members: () => replica.members().members.map((member) => member.nodeId),
      propose: (value, timeoutMs) => this.#propose(value, timeoutMs),
    })
    const verify = () => this.#verifyConnected()
    if (options.autoVerify)
      this.#schedule = new VerifySchedule({ clock, isLeading, digestMs: () => this.#verifier.digestMs, verify })
  }

  get problem(): Verifier['problem'] {
    return this.#verifier.problem
  }

  verify(timeoutMs: number): Promise<Verification> {
    return this.#verifyAmong(this.#options.replica.members().members, timeoutMs)
  }

  applied({ kind, command, term }: LogEntry, index: number): void {
    if (kind === 'command') return this.#schedule?.applied()
    const isReplayed = index <= this.#start.lastIndex && term <= this.#start.currentTerm
    if (command.length > 0 && !isReplayed && !this.#isClosed) this.#verifier.applied(command, index)
  }

  restored(): void {
    this.#schedule?.restored()
  }

  close(): void {
    this.#isClosed = true
    this.#schedule?.close()
    this.#verifier.close()
  }

  /** Leaves out members that are down, which would have to compute all these digests when they catch up. */
  async #verifyConnected(): Promise<void> {
    const { replica, timeoutMs } = this.#options
    await replica.readBarrier()
    const connected = replica.members().members.filter((member) => member.connected)
    await this.#verifyAmong(connected, timeoutMs)
  }

  #verifyAmong(members: readonly { readonly nodeId: number }[], timeoutMs: number): Promise<Verification> {
    const nodes = new Set([this.#options.nodeId, ...members.map(({ nodeId }) => nodeId)])
    return this.#verifier.verify([...nodes], timeoutMs)
  }

  async #propose(value: Buffer, timeoutMs: number): Promise<number> {
    try {
      return (await this.#options.proposer.propose(value, timeoutMs, 'marker')) as number
    } catch (cause) {
      if (!(cause instanceof LogOutcomeUnknownError)) throw cause
      throw new LogUnavailableError('the states were not compared, because no leader confirmed it; call again', {
        cause,
      })
    }
  }
}
