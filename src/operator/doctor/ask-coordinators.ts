import { type AskOptions, type NodeStatus, type StatusAnswer, tryStatus } from '../../coordinator/admin-api/index.ts'

export interface CoordinatorAnswer extends StatusAnswer {
  /** This machine's clock before the request and after the response. */
  readonly askedMs: number
  readonly answeredMs: number
}

/**
 * Asks the configured coordinators and then all members that they know: the configuration may be outdated or
 * incomplete.
 */
export async function askCoordinators(
  addresses: readonly string[],
  options: AskOptions,
): Promise<readonly CoordinatorAnswer[]> {
  const first = await Promise.all(addresses.map((address) => askOne(address, options)))
  const asked = new Set(first.map(({ address }) => address))
  const discovered = new Set(first.flatMap(({ status }) => membersOf(status)))
  const rest = [...discovered].filter((address) => address !== '' && !asked.has(address))
  return [...first, ...(await Promise.all(rest.map((address) => askOne(address, options))))]
}

function membersOf(status: NodeStatus | undefined): readonly string[] {
  // A removed node's view of the others is out of date.
  return status === undefined || status.removed ? [] : status.members.map(({ address }) => address)
}

async function askOne(address: string, options: AskOptions): Promise<CoordinatorAnswer> {
  const askedMs = Date.now()
  return { ...(await tryStatus(address, options)), askedMs, answeredMs: Date.now() }
}
