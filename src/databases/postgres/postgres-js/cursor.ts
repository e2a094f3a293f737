import type { AmbientTransaction } from '../../sql/index.ts'
import { ambientTransaction, calledWithin, facade, LEADING, type Method } from '../../sql/index.ts'

/** A transaction as the callback of a cursor sees it. */
interface InCursor extends AmbientTransaction {
  isInCursorOf?(resource: string): boolean
}

const READ = new RegExp(String.raw`${LEADING}[(\s]*(?:select|with|values|table|show|explain)\b`, 'i')
const WRITE = /\b(?:into|delete\s+from|update(?:\s+\S+){0,4}\s+set)\b/i

/** Whether SQL only reads, unless it calls a function that writes. */
export function onlyReads(text = ''): boolean {
  return READ.test(text) && !WRITE.test(text.replace(/'[^']*'/g, "''"))
}

/**
 * Keeps the callback of a cursor in its caller's transaction. The driver would call it in none, and its calls would
 * commit by themselves.
 *
 * @param called receives the promise of each asynchronous call
 */
export function cursorCallback(callback: Method, resource: string, called: (end: Promise<unknown>) => void): Method {
  const tx = ambientTransaction()
  if (tx === undefined) return callback
  // Not async: version 3 does not await the call for the last rows, and notices only an error that is thrown at once.
  return (...args) => {
    let isRunning = true
    const isInCursorOf = (name: string): boolean => (isRunning && name === resource) || isInCursor(tx, name)
    const over = (): void => {
      isRunning = false
    }
    const result = calledWithin(facade(tx, { isInCursorOf }), () => callback(...args))
    if (typeof result?.then !== 'function') {
      over()
      return result
    }
    const end = calledWithin(tx, () => Promise.resolve(result).finally(over))
    called(end)
    return end
  }
}

/**
 * Whether a cursor of this database waits for the callback that has `tx`. A statement in its branch would wait for the
 * cursor in turn.
 */
export function isInCursor(tx: InCursor, resource: string): boolean {
  return tx.isInCursorOf?.(resource) === true
}
