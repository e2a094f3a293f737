import type { AskOptions } from './admin-client.ts'
import { tryStatus } from './fleet-status.ts'

/** A feature in the status of coordinators that can read the records of settlements. */
export const SETTLEMENTS = 'settlements'

/** Whether a coordinator supports settlements; undefined if it does not answer. */
export interface Release {
  readonly address: string
  readonly knows: boolean | undefined
}

/**
 * Asks coordinators whether they support settlements. Answers are not cached, because a coordinator may be upgraded.
 */
export async function askReleases(addresses: readonly string[], options: AskOptions): Promise<readonly Release[]> {
  const answers = await Promise.all(addresses.map((address) => tryStatus(address, options)))
  return answers.map(({ address, status }) => ({ address, knows: status && !!status.features?.includes(SETTLEMENTS) }))
}
