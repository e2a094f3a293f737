/** How an endpoint behaves. Times in milliseconds. */
export const ENDPOINT_DEFAULTS = {
  /** How often to look for branches that need an inquiry. */
  scanMs: 100,
  /** First inquiry after this time in doubt, then with back-off of up to `askMaxMs`. */
  askMs: 1_000,
  askMaxMs: 5_000,
  /** First inquiry about a branch that has not received PREPARE. */
  joinedAskMs: 5_000,
  /** How long to wait for the coordinators' answer. */
  answerMs: 5_000,
  /** How long `close` waits for votes and decisions in progress. */
  closeMs: 10_000,
}

export type EndpointOptions = Readonly<typeof ENDPOINT_DEFAULTS>
