import { isRefusal } from '../errors.ts'
import type { JsQueryShape } from './shapes.ts'

const ARRAY_TYPES = /^\s+select b\.oid, b\.typarray\s+from pg_catalog\.pg_type a\s/

const patched = new WeakSet<object>()

/**
 * Version 3 reads the array types on each new connection, and handles no failure of that query. If `reserve()` has opened the
 * connection, its loss would end the process. The query finds no types instead, and the next connection reads them again.
 */
export function surviveLostArrayTypes(sql: object): void {
  const sample = (sql as { unsafe?(text: string): object }).unsafe?.('') ?? {}
  const prototype = Object.getPrototypeOf(sample) as { handle?(this: JsQueryShape): unknown }
  const { handle } = prototype
  if (handle === undefined || patched.has(prototype)) return
  patched.add(prototype)
  prototype.handle = function () {
    if (this.tagged !== true && ARRAY_TYPES.test(this.strings[0] ?? '')) {
      const { reject } = this
      this.reject = (error) => (isRefusal(error) ? reject(error) : this.resolve([]))
    }
    return handle.call(this)
  }
}
