import { isDeepStrictEqual, types } from 'node:util'
import { type Clock, type Logger, toError, withinTime } from '../../base/index.ts'
import { StateMachineError } from './errors.ts'
import { decodeState, encodeState, stateDigest } from './state/index.ts'
import type { StateMachine } from './state-machine.ts'

/** An asynchronous `restore` that takes longer probably waits for the log, which waits for it. */
const RESTORE_MS_MAX = 60_000

/**
 * Wraps the application's state machine. Each method throws a StateMachineError when the machine violates its contract.
 */
export class CheckedMachine {
  readonly original: StateMachine<unknown, unknown, unknown>
  readonly #clock: Clock
  readonly #logger: Logger
  /** The state is a Uint8Array but not a Buffer, whose `slice` and `toString` behave differently. */
  readonly #usesPlainBytes: boolean
  #isApplying = false

  /** Fails early on mistakes that would otherwise surface only after many commands. */
  constructor(machine: StateMachine<unknown, unknown, unknown>, clock: Clock, logger: Logger) {
    this.original = machine
    this.#clock = clock
    this.#logger = logger
    if (types.isAsyncFunction(machine.apply)) throw new StateMachineError(`apply is async, but ${SYNCHRONOUS}`)
    this.#usesPlainBytes = this.#withState((state) => {
      encodeState(state)
      return state instanceof Uint8Array && !Buffer.isBuffer(state)
    })
  }

  /** The application's `apply` is running. */
  get isApplying(): boolean {
    return this.#isApplying
  }

  apply(command: unknown, index: number): unknown {
    this.#isApplying = true
    try {
      const result = this.original.apply(command)
      if (isThenable(result)) throw refusePromise(result, `it returned a promise, but ${SYNCHRONOUS}`)
      return result
    } catch (cause) {
      throw new StateMachineError(`apply failed at entry ${index}: ${toError(cause).message}. ${STOPS}`, { cause })
    } finally {
      this.#isApplying = false
    }
  }

  snapshot(): Buffer {
    return this.#withState(encodeState)
  }

  digest(): string {
    return this.#withState(stateDigest)
  }

  /** @returns a promise if the application's `restore` does @throws CodecError */
  restore(bytes: Buffer): Promise<void> | undefined {
    const state = decodeState(bytes)
    let result: unknown
    try {
      result = this.original.restore(this.#usesPlainBytes && Buffer.isBuffer(state) ? new Uint8Array(state) : state)
    } catch (cause) {
      throw restoreFailed(cause)
    }
    if (isThenable(result)) return this.#awaitRestore(result, bytes)
    this.#checkRestored(bytes)
    return undefined
  }

  async #awaitRestore(restoring: PromiseLike<unknown>, bytes: Buffer): Promise<void> {
    const late = () => new Error(`it did not finish within ${RESTORE_MS_MAX / 1000} s; it must not wait for the log`)
    await withinTime(this.#clock, RESTORE_MS_MAX, Promise.resolve(restoring), late).catch((cause: unknown) => {
      throw restoreFailed(cause)
    })
    this.#checkRestored(bytes)
  }

  /** A new version of the application may add fields to the state. Other changes look like a faulty `restore`. */
  #checkRestored(bytes: Buffer): void {
    if (this.snapshot().equals(bytes)) return
    const given = decodeState(bytes)
    if (this.digest() === stateDigest(given)) return
    if (this.original.convertsState !== true && !contains(decodeState(this.snapshot()), given))
      throw new StateMachineError(LOST)
    this.#logger.warn({}, CONVERTED)
  }

  #withState<T>(use: (state: unknown) => T): T {
    try {
      const state = this.original.snapshot()
      if (isThenable(state))
        throw refusePromise(state, 'snapshot() returned a Promise, but must return the state itself')
      return use(state)
    } catch (cause) {
      throw new StateMachineError(`the state machine has no usable snapshot: ${toError(cause).message}`, { cause })
    }
  }
}

/** Whether `state` equals `part`, except that its objects may have more fields. */
function contains(state: unknown, part: unknown, seen = new Set<object>()): boolean {
  if (typeof part !== 'object' || part === null || part instanceof Date) return isDeepStrictEqual(state, part)
  if (typeof state !== 'object' || state === null) return false
  if (seen.has(part)) return true
  seen.add(part)
  if (!(Symbol.iterator in part))
    return Object.entries(part).every(([key, value]) => contains(Reflect.get(state, key), value, seen))
  const [items, wanted] = [Array.from(state as Iterable<unknown>), Array.from(part as Iterable<unknown>)]
  return items.length === wanted.length && wanted.every((value, index) => contains(items[index], value, seen))
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === 'function'
}

/** No code awaits the promise, so its rejection would end the process. */
function refusePromise(promise: PromiseLike<unknown>, message: string): Error {
  promise.then(undefined, () => {})
  return new Error(message)
}

function restoreFailed(cause: unknown): StateMachineError {
  return new StateMachineError(`restore failed: ${toError(cause).message}. Correct it, and start this node again`, {
    cause,
  })
}

const SYNCHRONOUS =
  'must be done before the next command. Do I/O before propose, and put what it found into the command'

const STOPS =
  'This node stops, because the others may have continued. Correct apply and restart the node: it applies the entry again. To refuse a command, return the refusal instead of throwing it'

const LOST =
  'restore has lost or changed a part of the state: snapshot() returns something else. It must replace the whole state before it returns or its promise resolves. If it converts the state of an earlier version, give the machine convertsState: true'

const CONVERTED =
  'after restore(state), snapshot() returns a different state. Unless restore has converted the state of an earlier version, correct it: it must replace the whole state'
