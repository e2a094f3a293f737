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
