import type { AskOptions } from './admin-client.ts'
import { tryStatus } from './fleet-status.ts'

/** The feature that a coordinator reports in its status if it can read settlement records. */
export const SETTLEMENTS = 'settlements'

/** Whether a coordinator supports settlements; undefined if it does not answer. */
export interface FeatureSupport {
  readonly address: string
  readonly isSupported: boolean | undefined
}

/**
 * Asks coordinators whether they support settlements. Answers are not cached, because a coordinator may be upgraded.
 */
export async function probeSettlementSupport(
  addresses: readonly string[],
  options: AskOptions,
): Promise<readonly FeatureSupport[]> {
  const answers = await Promise.all(addresses.map((address) => tryStatus(address, options)))
  return answers.map(({ address, status }) => ({
    address,
    isSupported: status && !!status.features?.includes(SETTLEMENTS),
  }))
}
