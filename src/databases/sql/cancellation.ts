import { setMaxListeners } from 'node:events'
import type { BeginOptions, IsolationLevel } from './resource.ts'

/** The part of an AbortSignal needed to cancel a wait. */
export interface Cancellable {
  readonly aborted: boolean
  readonly reason: unknown
  addEventListener(type: 'abort', listener: () => void): void
  removeEventListener(type: 'abort', listener: () => void): void
}

/**
 * An AbortController that creates its AbortSignal only on demand. Node's own costs about as much as sending a
 * statement, and few transactions need it.
 */
export class Cancellation implements Cancellable {
  aborted = false
  reason: unknown
  #listeners: readonly (() => void)[] = []
  #controller: AbortController | undefined

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      // Each running call listens to it. Their number is bounded, so Node's leak warning would be wrong.
      setMaxListeners(0, this.#controller.signal)
      if (this.aborted) this.#controller.abort(this.reason)
    }
    return this.#controller.signal
  }

  abort(reason: Error): void {
    if (this.aborted) return
    this.aborted = true
    this.reason = reason
    // One listener may remove another.
    for (const listener of this.#listeners) if (this.#listeners.includes(listener)) listener()
    this.#controller?.abort(reason)
  }

  addEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners = [...this.#listeners, listener]
  }

  removeEventListener(_type: 'abort', listener: () => void): void {
    this.#listeners = this.#listeners.filter((each) => each !== listener)
  }
}

/** Waits for `work` until `signal` fires. @throws the signal's reason when it fires first */
export function withSignal<T>(work: () => Promise<T>, signal: Cancellable | undefined): Promise<T> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason)
    const stop = (): void => reject(signal?.reason)
    signal?.addEventListener('abort', stop)
    work()
      .then(resolve, reject)
      .finally(() => signal?.removeEventListener('abort', stop))
  })
}

/**
 * Options for `Resource.begin` that create their AbortSignal only if a custom resource reads it. The built-in ones
 * don't.
 */
export class LazyBeginOptions implements BeginOptions {
  static readonly #SIGNAL: PropertyDescriptor = {
    enumerable: true,
    get(this: LazyBeginOptions) {
      return this.#cancellation.signal
    },
  }

  declare readonly signal: AbortSignal
  readonly isolation: IsolationLevel | undefined
  readonly mayStayUnprepared: boolean
  readonly isStrict: boolean
  readonly mayDeferBegin: boolean = true
  readonly #cancellation: Cancellation

  constructor(
    cancellation: Cancellation,
    isolation: IsolationLevel | undefined,
    mayStayUnprepared = false,
    isStrict = false,
  ) {
    this.isStrict = isStrict
    this.mayStayUnprepared = mayStayUnprepared
    this.#cancellation = cancellation
    this.isolation = isolation
    // On the object itself, so that a copy (`{ ...options }`) has it too.
    Object.defineProperty(this, 'signal', LazyBeginOptions.#SIGNAL)
  }

  /** What cancels the waits of a branch that begins with `options`. */
  static signalOf(options: BeginOptions): Cancellable | undefined {
    return #cancellation in options ? options.#cancellation : options.signal
  }
}
