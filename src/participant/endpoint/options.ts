/** How an endpoint behaves. Times in milliseconds. */
export interface EndpointOptions {
  /** How often to look for branches that need an inquiry. */
  readonly scanMs: number
  /** First inquiry after this time in doubt, then with back-off of up to `askMaxMs`. */
  readonly askMs: number
  readonly askMaxMs: number
  /** First inquiry about a branch that has not received PREPARE. */
  readonly joinedAskMs: number
  /** How long to wait for the coordinators' answer. */
  readonly answerMs: number
  /** How long `close` waits for votes and decisions in progress. */
  readonly closeMs: number
}

export const ENDPOINT_DEFAULTS: EndpointOptions = {
  scanMs: 100,
  askMs: 1_000,
  askMaxMs: 5_000,
  joinedAskMs: 5_000,
  answerMs: 5_000,
  closeMs: 10_000,
}
