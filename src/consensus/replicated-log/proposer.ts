import { type Clock, type Timer, toError } from '../../base/index.ts'
import { LogOutcomeUnknownError, LogUnavailableError, LogValueError } from './errors.ts'
import { type LogEntry, type Proposal, Proposals } from './proposals/index.ts'

/** How often to look for calls whose time is over, for another term, and for room after a refusal. */
const TICK_MS = 20

/** The way to the leader: this node itself, or a connection. */
export interface Route {
  /** @returns false when the leader did not get the entry, or refused it */
  send(number: number, entry: Buffer): boolean
}

interface Call extends Proposal {
  readonly deadlineMs: number
  readonly resolve: (result: unknown) => void
  readonly reject: (error: Error) => void
}

export interface ProposerOptions {
  readonly clock: Clock
  /** A random number that names this run of the process. */
  readonly run: number
  /** Raft's term, as this node knows it. */
  readonly term: () => number
  /** What is known about the reason why no leader takes a command. */
  readonly obstacle: () => string
}

/** Brings the commands of this node to the leader, and its callers the results. */
export class Proposer {
  readonly #options: ProposerOptions
  readonly #proposals: Proposals<Call>
  readonly #calls = new Set<Call>()
  #route: Route | undefined
  /** The leader refused an entry; go on at the next tick, or when something was applied. */
  #isPausing = false
  #isScheduled = false
  #timer: Timer | undefined

  constructor(options: ProposerOptions) {
    this.#options = options
    this.#proposals = new Proposals(options.run)
  }

  /** Commands wait for their results. */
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

  /** There is a leader, and a way to it. */
  begin(route: Route): void {
    this.#route = route
    this.#proposals.begin(this.#options.term())
    this.#isPausing = false
    this.#schedule()
  }

  /** The way to the leader ended. */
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
    // Commands that waited for this marker, or for room.
    this.#isPausing = false
    this.#schedule()
    if (call === undefined) return
    this.#calls.delete(call)
    try {
      // The state goes on changing, and a result may be a part of it.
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

  /** Ends all calls. @param never makes the error of those that are certainly not in the log */
  close(never: () => Error): void {
    this.end()
    for (const call of [...this.#calls]) {
      const isNever = this.#proposals.giveUp(call)
      this.#reject(call, isNever ? never() : unknown(never().message, never()))
    }
    this.#stopTimer()
  }

  #tick(): void {
    const nowMs = this.#options.clock.monotonicMs()
    for (const call of this.#calls) if (call.deadlineMs <= nowMs) this.#expire(call)
    if (this.#calls.size === 0) return this.#stopTimer()
    // The same leader may have been elected again. What it got for the term before may be lost.
    if (this.#route !== undefined && this.#proposals.term !== this.#options.term()) this.begin(this.#route)
    this.#isPausing = false
    this.#send()
  }

  #expire(call: Call): void {
    const isNever = this.#proposals.giveUp(call)
    const why = this.#options.obstacle()
    const inTime = 'no majority of the nodes has confirmed the command in time'
    this.#reject(
      call,
      isNever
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

  /** After the present turn's calls, so that `propose` and `apply` are never entered again from within. */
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
    'The command may have been applied, or may still be, but at most once: look at the state before you propose it again'
  return new LogOutcomeUnknownError(`${why}. ${advice}`, cause === undefined ? undefined : { cause })
}
