import { ambientTransaction, calledWithin } from '../ambient/context.ts'
import { facade, type Method } from '../ambient/facade.ts'
import type { AmbientTransaction } from '../ambient/transaction.ts'
import { LEADING } from '../statement-head.ts'

/** A transaction as the callback of a cursor sees it. */
interface InCursor extends AmbientTransaction {
  isInCursorOf?(resource: string): boolean
}

const WRITE = String.raw`\b(?:insert\s+into|delete\s+from|merge\s+into|update(?:\s+\S+){1,4}\s+set)\b`

/** Matches a text that only reads, unless it calls a function that writes. */
export const READS = new RegExp(String.raw`${LEADING}[(\s]*(?:select|with|values|table|show)\b(?![\s\S]*${WRITE})`, 'i')

/** Keeps the callback of a cursor in its caller's transaction. The driver would call it in none, and its calls would commit by themselves. */
export function cursorCallback(callback: Method, resource: string): Method {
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
    if (typeof result?.then === 'function') return calledWithin(tx, () => Promise.resolve(result).finally(over))
    over()
    return result
  }
}

/** Whether a cursor of this database waits for the callback that has `tx`. A statement in its branch would wait for the cursor in turn. */
export function isInCursor(tx: InCursor, resource: string): boolean {
  return tx.isInCursorOf?.(resource) === true
}
