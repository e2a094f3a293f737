import { hit, isArmed } from './hit.ts'
import type { FailpointName } from './table.ts'

/** The crash points of one call. */
export interface CallPoints<Result = unknown> {
  readonly txid?: string
  readonly before?: FailpointName
  /** Reached when the call has returned, or its promise is fulfilled, and before the caller continues. */
  readonly after?: FailpointName
  /** Whether this result reaches `after`. Default: every result does. */
  isDone?(result: Result): boolean
  /** The points around the call's callback, which is the first function among its arguments. */
  callback?(...args: unknown[]): CallPoints | undefined
}

/** Derives the crash points of a seam's methods from their arguments. Undefined: this call has none. */
export type SeamPoints<Seam> = {
  readonly [Name in keyof Seam]?: NonNullable<Seam[Name]> extends (
    ...args: infer Args extends readonly unknown[]
  ) => infer Result
    ? (this: Seam, ...args: Args) => CallPoints<Awaited<Result>> | undefined
    : never
}

type Call = (...args: unknown[]) => unknown
type Derive = (...args: unknown[]) => CallPoints | undefined

/**
 * Puts crash points around the calls of a seam. Unless a handler is armed, it returns `seam` itself, so the points cost
 * nothing. A test must therefore arm its handler before it starts the process's components.
 */
export function withPoints<Seam extends object>(seam: Seam, points: NoInfer<SeamPoints<Seam>>): Seam {
  return isArmed() ? intercept(seam, points) : seam
}

function intercept<Seam extends object>(seam: Seam, points: object): Seam {
  return new Proxy(seam, {
    get(_, name) {
      const member: unknown = Reflect.get(seam, name)
      if (typeof member !== 'function') return member
      // A proxy has no private fields, so methods run on the seam itself.
      const call: Call = member.bind(seam)
      return Object.hasOwn(points, name) ? surround(call, Reflect.get(points, name).bind(seam)) : call
    },
  })
}

function surround(call: Call, derive: Derive): Call {
  return (...args) => {
    const { txid, before, after, isDone, callback } = derive(...args) ?? {}
    if (callback !== undefined) {
      const at = args.findIndex((arg) => typeof arg === 'function')
      args[at] = surround(args[at] as Call, callback)
    }
    const returned = (value: unknown): void => {
      if (after !== undefined && isDone?.(value) !== false) hit(after, txid)
    }
    if (before !== undefined) hit(before, txid)
    const result = call(...args)
    // The caller gets the original promise, with its rejection, so an armed process runs in the same order as any
    // other.
    if (result instanceof Promise) result.then(returned, () => {})
    else returned(result)
    return result
  }
}
