const WARNED_MAX = 1_000
const warned = new Set<string>()

/** Emits a `ConcordatWarning`, unless the process has emitted the same one. */
export function warnOnce(message: string): void {
  if (warned.has(message) || warned.size >= WARNED_MAX) return
  warned.add(message)
  process.emitWarning(message, 'ConcordatWarning')
}

export function warnOfAbandonedWork(): void {
  warnOnce(
    'A connection was returned to its pool with an open transaction, so Concordat rolled that back before it used the connection. ' +
      'End each transaction before you release its connection, also after an error.',
  )
}

/** For a protection that needs a private member. A refusal would also stop the many programs that make no such `calls`. */
export function warnOfMissingMember(driver: string, calls: string): void {
  warnOnce(
    `With this version of ${driver}, a transaction cannot include ${calls}. Avoid such calls in transactions, or use a tested version.`,
  )
}
