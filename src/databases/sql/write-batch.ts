import * as timers from 'node:timers'
import { promisify } from 'node:util'
import { type Clock, systemClock, toError } from '../../base/index.ts'
import { detached } from './context/context.ts'

/** With fewer sessions in use, a CPU is often idle while the writes are held. */
export const SESSIONS_MIN = 6

/** The same with a deciding database. A coordinator answers many transactions at once, which fills a batch even with few sessions. */
export const DECIDING_SESSIONS_MIN = 20

/**
 * Below this rate, batches save little. Either the process has time to spare, or other work keeps its event loop busy. Then a held write
 * would wait for that work, and its row locks with it.
 */
const WRITES_PER_SECOND_MIN = 3_500

/** The rate and the preemptions are measured over this many writes. */
export const WINDOW_WRITES = 128

/**
 * A window has about 40 preemptions if the databases compete with the process for its CPU, and about 2 otherwise. In the second case
 * batches reduce the throughput, because the databases are idle while they wait for them.
 */
export const PREEMPTIONS_MIN = 16

/** Batching stops after this many windows in a row that miss either minimum. A single one may only contain a pause. */
export const POOR_WINDOWS_MAX = 3

/** A batch that still grows waits for at most this many turns of the event loop. */
export const TURNS_MAX = 8

/** It waits only while this many other sessions may keep the databases busy. */
export const OTHER_SESSIONS_MIN = 16

interface Socket {
  cork(): void
  uncork(): void
  destroy(error: Error): void
}

/**
 * Holds back the writes to database sockets until the event loop has handled all responses that have arrived, and then sends them together.
 *
 * A write can wake a process that takes over the CPU and evicts the application's code from its caches. If one follows each response,
 * every transaction runs with cold caches.
 *
 * A held write is a delayed packet, which the commit protocol tolerates anyway. The order of the bytes on a socket does not change.
 */
export class WriteBatch {
  /** The number of sessions that transactions use; see `SessionUse`. */
  sessions = 0
  sessionsMin: number = SESSIONS_MIN
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #later: ((task: () => void) => unknown) | undefined
  readonly #preemptions: () => number
  #held: Socket[] = []
  #windowStartMs = 0
  #windowStartPreemptions = 0
  #windowWrites = 0
  #poorWindows = 0

  /**
   * @param later runs a task at the end of this turn of the event loop. Undefined: hold nothing
   * @param preemptions counts the involuntary context switches of the process
   */
  constructor(
    clock: Pick<Clock, 'monotonicMs'>,
    later: ((task: () => void) => unknown) | undefined,
    preemptions: () => number,
  ) {
    this.#clock = clock
    this.#later = later
    this.#preemptions = preemptions
  }

  /** Call it before a write to `socket`. Anything that can't be corked is ignored. */
  hold(socket: unknown): void {
    if (this.sessions < this.sessionsMin || this.#later === undefined || !isSocket(socket)) return
    this.#countWrite()
    if (this.#poorWindows >= POOR_WINDOWS_MAX || this.#held.includes(socket)) return
    socket.cork()
    if (this.#held.push(socket) === 1) this.#later(() => this.#endTurn(1, 0))
  }

  #countWrite(): void {
    this.#windowWrites += 1
    if (this.#windowWrites < WINDOW_WRITES) return
    const [nowMs, preemptions] = [this.#clock.monotonicMs(), this.#preemptions()]
    const isRateHigh = nowMs - this.#windowStartMs <= (1_000 * WINDOW_WRITES) / WRITES_PER_SECOND_MIN
    const isCpuShared = preemptions - this.#windowStartPreemptions >= PREEMPTIONS_MIN
    this.#poorWindows = isRateHigh && isCpuShared ? 0 : this.#poorWindows + 1
    this.#windowStartMs = nowMs
    this.#windowStartPreemptions = preemptions
    this.#windowWrites = 0
  }

  /** More responses may have arrived while the last ones were handled. */
  #endTurn(turn: number, sizeBefore: number): void {
    const size = this.#held.length
    const mayGrow = size > sizeBefore && turn < TURNS_MAX && this.sessions - size >= OTHER_SESSIONS_MIN
    if (mayGrow) this.#later!(() => this.#endTurn(turn + 1, size))
    else this.#flush()
  }

  #flush(): void {
    const held = this.#held
    this.#held = []
    // A failed write calls the application's error listeners, which must not run in the transaction of another caller.
    detached(() => held.forEach(send))
  }
}

/** A custom stream, such as a tunnel, may throw. That must fail its own connection, and not leave the others corked. */
function send(socket: Socket): void {
  try {
    socket.uncork()
  } catch (error) {
    socket.destroy(toError(error))
  }
}

function isSocket(value: unknown): value is Socket {
  const socket = value as Partial<Socket> | undefined
  return (
    typeof socket?.cork === 'function' && typeof socket.uncork === 'function' && typeof socket.destroy === 'function'
  )
}

/** Read once, so that fake timers can't replace it later. */
const { setImmediate } = timers

/** Fake timers might never run the flush. Those of Jest, Vitest and Sinon have `clock`, and those of node:test have no promisified form. */
const isReal = promisify.custom in setImmediate && !('clock' in setImmediate)

/** Always 0 on Windows, and in a runtime without the function. */
function countPreemptions(): number {
  return process.resourceUsage?.().involuntaryContextSwitches ?? 0
}

export const writeBatch = new WriteBatch(systemClock, isReal ? setImmediate : undefined, countPreemptions)

/** Counts one session in `writeBatch.sessions`, from the first `begin` to the first `end`. */
export class SessionUse {
  #state: 'new' | 'counted' | 'ended' = 'new'

  begin(): void {
    if (this.#state !== 'new') return
    this.#state = 'counted'
    writeBatch.sessions += 1
  }

  end(): void {
    if (this.#state === 'counted') writeBatch.sessions -= 1
    this.#state = 'ended'
  }
}
