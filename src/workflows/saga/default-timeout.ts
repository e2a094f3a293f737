/** Shortens a default timeout that `transaction()` would refuse. The `Concordat` of an earlier release has no such limit. */
export function defaultTimeoutMs(concordat: { readonly timeoutMaxMs?: number }, defaultMs: number): number {
  return Math.min(defaultMs, concordat.timeoutMaxMs ?? defaultMs)
}
