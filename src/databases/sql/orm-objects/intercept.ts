import { ambience, ambientTransaction } from '../context/context.ts'

/** Replaces a call. `call` runs the original method, with the same arguments unless it gets others. */
export type Interceptor<Self> = (self: Self, call: (args?: unknown[]) => unknown, args: unknown[]) => unknown

/** Intercepts methods of an ORM within `transaction()` and `outside()`. Elsewhere they run unchanged. */
export function interceptMethods<Self>(
  owner: object,
  keys: readonly PropertyKey[],
  interceptor: Interceptor<Self>,
): void {
  for (const key of keys) {
    const original = Reflect.get(owner, key) as (this: Self, ...args: unknown[]) => unknown
    function intercepted(this: Self, ...args: unknown[]): unknown {
      if (ambience() === undefined) return original.apply(this, args)
      return interceptor(this, (others = args) => original.apply(this, others), args)
    }
    Reflect.set(owner, key, intercepted)
  }
}

/** P10: a result cache would keep the rows of an aborted transaction, and a retry would take them for stored ones. */
export function skipCacheWrites(cache: object, method: string): void {
  interceptMethods(cache, [method], (_, call) => (ambientTransaction() === undefined ? call() : Promise.resolve()))
}

/** Reports each call of a method, also outside of transactions. */
export function observeMethod<Self>(owner: object, key: string, observer: (self: Self, args: unknown[]) => void): void {
  const original = Reflect.get(owner, key) as (this: Self, ...args: unknown[]) => unknown
  Reflect.set(owner, key, function (this: Self, ...args: unknown[]): unknown {
    observer(this, args)
    return original.apply(this, args)
  })
}

/**
 * @param shape the `typeof` of members, by dotted path. With `any`, a member must only exist, and may be undefined
 * @returns the first path that `root` lacks
 */
export function missingMember(root: unknown, shape: Readonly<Record<string, string>>): string | undefined {
  return Object.keys(shape).find((path) => {
    const keys = path.split('.')
    const last = keys.pop()!
    const owner = Object(keys.reduce((each, key) => Object(each)[key], root))
    return shape[path] === 'any' ? !(last in owner) : typeof owner[last] !== shape[path]
  })
}
