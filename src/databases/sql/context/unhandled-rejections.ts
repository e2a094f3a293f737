/**
 * Receives the reason of a rejected promise that no code handles.
 * @returns what to call when the rejection is handled after all; undefined leaves it to Node
 */
export type UnhandledListener = (reason: unknown) => (() => void) | undefined

type Emit = (this: unknown, event: string | symbol, ...args: unknown[]) => boolean

let state: 'unused' | 'installed' | 'off' = 'unused'

/**
 * The option `interceptRejections: false`. It applies to the whole process, as `process.emit` does. A wrapper that is installed
 * already stays and passes everything on, because another package may have wrapped it in turn.
 */
export function stopIntercepting(): void {
  state = 'off'
}

/**
 * Passes unhandled rejections to the transaction or the saga in which their promises were created: one forgotten
 * `await` must abort that one, but not end the process with all others. Node handles all other rejections as usual. An
 * event listener could not do this. With one, Node leaves all rejections of the process to its listeners, and the
 * application's own listeners would still receive this one. So the function wraps `process.emit`, as the packages
 * signal-exit and source-map-support do.
 * @param listener runs in the context of the promise
 */
export function interceptUnhandled(listener: UnhandledListener): void {
  if (state !== 'unused') return
  state = 'installed'
  const emit = process.emit as Emit
  const taken = new WeakMap<object, () => void>()
  const intercepting: Emit = function (this: unknown, event, ...args) {
    const [first, promise] = args
    if (event === 'unhandledRejection' && state !== 'off') {
      const onHandled = listener(first)
      if (onHandled !== undefined) {
        taken.set(promise as object, onHandled)
        return true
      }
    } else if (event === 'rejectionHandled') {
      const onHandled = taken.get(first as object)
      onHandled?.()
      if (onHandled !== undefined) return true
    }
    return emit.call(this, event, ...args)
  }
  process.emit = intercepting as typeof process.emit
}
