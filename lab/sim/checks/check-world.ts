/** Receives the failed checks. */
export interface CheckWorld {
  fail(check: string, what: string): void
  mark(name: string): void
}
