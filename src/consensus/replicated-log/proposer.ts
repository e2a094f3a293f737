import { type Clock, type Timer, toError } from '../../base/index.ts'
import { LogOutcomeUnknownError, LogUnavailableError, LogValueError } from './errors.ts'
import { type CommandProposal, type LogEntry, Proposals } from './proposals/index.ts'

/** The interval for expiring calls, detecting a new term, and retrying after a refusal. */
const TICK_MS = 20

/** The route to the leader: a direct call if this node leads, otherwise a connection. */
export interface LeaderRoute {
  /** @returns false when the leader did not get the entry, or refused it */
  send(number: number, entry: Buffer): boolean
}

interface Call extends CommandProposal {
  readonly deadlineMs: number
  readonly resolve: (result: unknown) => void
  readonly reject: (error: Error) => void
}

export interface CommandProposerOptions {
  readonly clock: Clock
  /** A random number that identifies this run of the process. */
  readonly run: number
  /** Raft's term, as this node knows it. */
  readonly term: () => number
  /** Describes why no leader accepts commands, as far as this node knows. */
  readonly obstacle: () => string
}

/** Sends this node's commands to the leader, and returns their results to the callers. */
export class CommandProposer {
  readonly #options: CommandProposerOptions
  readonly #proposals: Proposals<Call>
  readonly #calls = new Set<Call>()
  #route: LeaderRoute | undefined
  /** The leader refused an entry; resume at the next tick, or when something was applied. */
  #isPausing = false
  #isScheduled = false
  #timer: Timer | undefined

  constructor(options: CommandProposerOptions) {
    this.#options = options
    this.#proposals = new Proposals(options.run)
  }

  /** Whether any command is waiting for its result. */
  get isBusy(): boolean {
    return [...this.#calls].some(({ kind }) => kind === 'command')
  }

  /** @throws LogUnavailableError, LogOutcomeUnknownError */
  propose(command: Uint8Array, timeoutMs: number, kind: LogEntry['kind'] = 'command'): Promise<unknown> {
    const { clock } = this.#options
    return new Promise((resolve, reject) => {
      const call: Call = { command, kind, deadlineMs: clock.monotonicMs() + timeoutMs, resolve, reject }
      this.#calls.add(call)
      this.#proposals.add(call)
      this.#timer ??= clock.every(TICK_MS, () => this.#tick())
      this.#schedule()
    })
  }

  /** A route to a leader has become available. */
  begin(route: LeaderRoute): void {
    this.#route = route
    this.#proposals.begin(this.#options.term())
    this.#isPausing = false
    this.#schedule()
  }

  /** The route to the leader was lost. */
  end(): void {
    this.#route = undefined
    this.#proposals.end()
  }

  /** The leader refused an entry after `send` had returned true. */
  refused(number: number): void {
    this.#proposals.refused(number)
    this.#isPausing = true
  }

  /** An entry of this node was applied. */
  applied({ number }: LogEntry, result: unknown): void {
    const call = this.#proposals.applied(number)
    // Resume the commands that waited for this marker, or for capacity.
    this.#isPausing = false
    this.#schedule()
    if (call === undefined) return
    this.#calls.delete(call)
    try {
      // Copy the result: it may be a part of the state, which keeps changing.
      call.resolve(typeof result === 'object' && result !== null ? structuredClone(result) : result)
    } catch (cause) {
      const why = `the command was applied, but its result cannot be copied: ${toError(cause).message}. Return plain data`
      call.reject(new LogValueError(why, { cause }))
    }
  }

  /** A snapshot replaced the state. It may contain commands whose results are now lost. */
  replaced(): void {
    const why = 'this node had fallen behind and got a copy of the state, so the result is lost'
    for (const call of this.#proposals.giveUpSent()) this.#reject(call, unknown(why))
  }

  /**
   * Rejects all calls.
   *
   * @param notApplied creates the error for those that are certainly not in the log
   */
  close(notApplied: () => Error): void {
    this.end()
    for (const call of [...this.#calls]) {
      const isNotApplied = this.#proposals.giveUp(call)
      this.#reject(call, isNotApplied ? notApplied() : unknown(notApplied().message, notApplied()))
    }
    this.#stopTimer()
  }

  #tick(): void {
    const nowMs = this.#options.clock.monotonicMs()
    for (const call of this.#calls) if (call.deadlineMs <= nowMs) this.#expire(call)
    if (this.#calls.size === 0) return this.#stopTimer()
    // The same leader may have been elected again. Entries sent to it in the previous term may be lost.
    if (this.#route !== undefined && this.#proposals.term !== this.#options.term()) this.begin(this.#route)
    this.#isPausing = false
    this.#send()
  }

  #expire(call: Call): void {
    const isNotApplied = this.#proposals.giveUp(call)
    const why = this.#options.obstacle()
    const inTime = 'no majority of the nodes has confirmed the command in time'
    this.#reject(
      call,
      isNotApplied
        ? new LogUnavailableError(`no leader took the command in time: ${why}. It was not applied, and never will be`)
        : unknown(this.#route === undefined ? `${inTime}: ${why}` : inTime),
    )
  }

  #reject(call: Call, error: Error): void {
    this.#calls.delete(call)
    call.reject(error)
  }

  #stopTimer(): void {
    if (this.#timer !== undefined) this.#options.clock.cancel(this.#timer)
    this.#timer = undefined
  }

  /** Sends after the current turn's calls, so that `propose` and `apply` are never re-entered. */
  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    queueMicrotask(() => {
      this.#isScheduled = false
      this.#send()
    })
  }

  #send(): void {
    while (this.#route !== undefined && !this.#isPausing) {
      const due = this.#proposals.take()
      if (due === undefined) return
      if (!this.#route.send(due.number, due.bytes)) this.refused(due.number)
    }
  }
}

function unknown(why: string, cause?: Error): LogOutcomeUnknownError {
  const advice =
    'The command may have been applied, or may still be, but at most once: check the state before you propose it again'
  return new LogOutcomeUnknownError(`${why}. ${advice}`, cause === undefined ? undefined : { cause })
}
