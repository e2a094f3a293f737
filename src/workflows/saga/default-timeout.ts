/** Shortens a default timeout that `transaction()` would refuse. The operator's tools pass a stand-in, which has no such limit. */
export function defaultTimeoutMs(concordat: { readonly timeoutMaxMs?: number }, defaultMs: number): number {
  return Math.min(defaultMs, concordat.timeoutMaxMs ?? defaultMs)
}
