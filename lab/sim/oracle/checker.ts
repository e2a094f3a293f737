/** Where an oracle reports failed checks. A `World` can be used. */
export interface Checker {
  /** The true time in ms. */
  readonly nowMs: number
  fail(check: string, what: string): void
}
