/** Options of the resolver. Times are in milliseconds of its clock. */
export interface ResolverOptions {
  /** Time between two scans of a resource. */
  readonly scanMs: number
  /** A younger branch is left to its application. */
  readonly graceMs: number
  /** The first and the longest wait before a failed resource is tried again. Half of each wait is random. */
  readonly retryMinMs: number
  readonly retryMaxMs: number
  /** A database that does not answer a call within this time counts as failed. */
  readonly callTimeoutMs: number
  /** The maximum number of branches of one resource that are settled at the same time. */
  readonly concurrency: number
  /**
   * The maximum number of ended, unacknowledged branches for which one scan asks for evidence. The others follow soon.
   */
  readonly endedBranchesMax: number
  /** A committed branch without a trace is reported (`heuristic none`) after this many scans without evidence. */
  readonly evidenceTries: number
  /** How often evidence is removed that no transaction can need any more. */
  readonly forgetEvidenceMs: number
}

/** The default options. */
export const RESOLVER_DEFAULTS: ResolverOptions = {
  scanMs: 5_000,
  graceMs: 1_000,
  retryMinMs: 50,
  retryMaxMs: 5_000,
  callTimeoutMs: 10_000,
  concurrency: 4,
  endedBranchesMax: 1_000,
  evidenceTries: 3,
  forgetEvidenceMs: 60_000,
}
