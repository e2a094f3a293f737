// What applications add to a driver's objects: helper methods, and wrappers around the driver's own methods.
import type { Style } from '../program.ts'
import type { Row, Untyped } from './client.ts'

/** Inserts a row with the driver's own methods of `target`. */
type Insert = (target: Untyped, row: Row) => PromiseLike<unknown>

/** Gives a raw pool or connection a method for each helper style, as a subclass or a `connect` listener would. */
export function addHelpers<Target extends object>(target: Target, insert: Insert): Target {
  const base = Object.getPrototypeOf(target)
  const subclass = {
    inheritedHelper(row: Row) {
      return insert(this, row)
    },
    _privateHelper(row: Row) {
      return insert(this, row)
    },
    superHelper(row: Row) {
      return insert(base.query === undefined ? this : { query: base.query.bind(this) }, row)
    },
    get getterHelper() {
      return (row: Row) => insert(this, row)
    },
  }
  const prototype = subclasses.getOrInsertComputed(base, () => Object.setPrototypeOf(subclass, base))
  return Object.assign(Object.setPrototypeOf(target, prototype), {
    methodHelper(row: Row) {
      return insert(this, row)
    },
    async asyncHelper(row: Row) {
      await new Promise(setImmediate)
      return insert(this, row)
    },
    closureHelper: (row: Row) => insert(target, row),
    releaseHelper: (pool: Untyped) => (pool ? pool.releaseConnection(target) : (target as Untyped).release()),
  })
}

const subclasses = new WeakMap<object, object>()
const wrapped = new WeakSet<object>()

/** Inserts a row through the helper of this style, or directly if `target` has none. */
export function insertByHelper(target: Untyped, row: Row, style: Style, insert: Insert): PromiseLike<unknown> {
  if (style === 'assigned') {
    target.assignedHelper = function (this: unknown, given: Row) {
      return insert(this, given)
    }
  }
  return target[`${style}Helper`]?.(row) ?? insert(target, row)
}

/** Wraps `target[method]`, as a query logger would, while `send` passes `text` to it. */
export async function whileWrapped(
  target: Untyped,
  method: string,
  style: Style,
  text: string,
  send: () => PromiseLike<unknown>,
): Promise<unknown> {
  // Overlapping wrappers would restore each other.
  if (wrapped.has(target)) return send()
  const original = target[method]
  const install = (value: unknown): void => {
    if (style === 'redefined') Object.defineProperty(target, method, { value, configurable: true, writable: true })
    else target[method] = value
  }
  let calls = 0
  install((...args: Untyped[]) => {
    // This would hang or overflow the stack. Throwing reports it without a timeout.
    if ((args[0]?.sql ?? args[0]) === text && ++calls > 1) throw new RangeError(`${method}() calls its own wrapper`)
    return original.apply(target, args)
  })
  wrapped.add(target)
  try {
    return await send()
  } finally {
    wrapped.delete(target)
    install(original)
  }
}
